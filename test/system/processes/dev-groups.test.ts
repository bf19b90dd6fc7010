import { expect } from 'chai';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { killCommands } from './command.js';
import { devCluster } from './dev-cluster.js';
import { temporaryDirectory } from './temporary-directory.js';

describe('synod dev --groups', () => {
  it('spreads ten shards, and starts all groups again without the flag', async () => {
    const [directory, ports] = [await temporaryDirectory(), (await freePorts(2)).slice(0, 1)];
    const synod = async (...words: string[]) =>
      (await runClient([...words, '--endpoints', `127.0.0.1:${ports[0]!}`])).stdout;
    try {
      for (const flags of [['--groups', '2'], []]) {
        const { dev } = await devCluster(ports, directory.path, flags);
        expect(dev.stdout).to.match(/^group 2 replica 1 pid \d+/m);
        expect(await synod('group', 'list')).to.match(/^1 +active +5 .*\n2 +active +5 /m);
        await synod('append', 'zebra', 'x');
        expect((await synod('get', 'zebra')).trim()).to.equal(flags.length > 0 ? 'x' : 'xx');
        dev.pressCtrlC();
        expect((await dev.exited).exit).to.equal(0);
      }
    } finally {
      await killCommands();
      await directory.remove();
    }
  });
});
