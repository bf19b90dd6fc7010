import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pagePortOffset } from '../../../src/server/addresses.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands } from './command.js';
import { devCluster, type DevCluster } from './dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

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

describe('"Add a group" on the page of synod dev', () => {
  let directory: TemporaryDirectory;
  let ports: number[];
  let cluster: DevCluster;

  async function ask(name: string, body: object): Promise<string> {
    const url = `http://127.0.0.1:${ports[0]! + pagePortOffset}/page/${name}`;
    const headers = { 'synod-page': '1' };
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
    return `${response.status} ${await response.text()}`;
  }
  const add = () => ask('group', { kind: 'add' });
  const act = (kind: string) => ask('dev', { kind, id: 1 });
  const write = () => ask('write', { key: 'a/key', value: 'value' });
  const groupCount = async () => {
    const { stdout } = await runClient(['group', 'list', '--json', '--endpoints', cluster.addresses[0]!]);
    return (JSON.parse(stdout) as { groups: unknown[] }).groups.length;
  };
  const hasSecondDirectory = () => existsSync(join(directory.path, 'group-2'));
  const secondHealth = () =>
    fetch(`http://127.0.0.1:${ports[1]}/health`).then(
      (response) => response.status,
      () => undefined,
    );

  beforeEach(async () => {
    directory = await temporaryDirectory();
    ports = await freePorts(2);
    cluster = await devCluster(ports.slice(0, 1), directory.path);
  });
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });

  it('starts nothing during an outage, and works afterwards', async () => {
    await act('kill');
    expect(await add()).to.match(/^409 Not done: no response from group 1/);
    expect([await secondHealth(), hasSecondDirectory()]).to.deep.equal([undefined, false]);
    expect(await write()).to.match(/^503/);
    await act('start');
    await cluster.dev.printed('stderr', /restarted/);
    expect(await add()).to.match(/^200/);
    expect(await groupCount()).to.equal(2);
  });

  it('shows no store of the new replicas if an outage begins meanwhile, and adds them when it ends', async () => {
    const adding = add();
    // The directory exists some time before its replica serves.
    await until('the group starts', hangLimitMs, () => hasSecondDirectory() || undefined);
    await act('kill');
    await until('the group serves', hangLimitMs, async () => (await secondHealth()) === 200 || undefined);
    expect(await write()).to.match(/^503/);
    expect(await ask('shards', {})).to.match(/^503/);
    await act('start');
    expect(await adding).to.match(/^200/);
    expect(await groupCount()).to.equal(2);
  });

  it('removes the new replicas if the cluster refuses them', async () => {
    const adding = add();
    await until('the group starts', hangLimitMs, () => hasSecondDirectory() || undefined);
    await act('pause');
    await until('the group serves', hangLimitMs, async () => (await secondHealth()) === 200 || undefined);
    await runClient(['put', 'own', 'key', '--endpoints', `127.0.0.1:${ports[1]}`]);
    await act('start');
    expect(await adding).to.match(/^409 .*has keys/);
    expect([await secondHealth(), hasSecondDirectory()]).to.deep.equal([undefined, false]);
    expect(await add()).to.match(/^200/);
    expect(await groupCount()).to.equal(2);
  });
});
