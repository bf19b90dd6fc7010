import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Clerk } from '../../../src/client/index.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { freePorts } from '../../support/free-ports.js';
import { futureNodeFlags } from '../../support/future-node.js';
import { TestProcess } from '../../support/process.js';
import { commandPath, runCommand } from './command.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

describe('the command on a version of Node.js outside the tested ones', () => {
  let directory: TemporaryDirectory;
  before(async () => (directory = await temporaryDirectory()));
  after(() => directory.remove());

  it('serves long values from a small heap and a state file on a future one', async () => {
    const [port] = await freePorts(1);
    const address = `127.0.0.1:${port}`;
    const node = [process.execPath, ...futureNodeFlags, '--max-old-space-size=96'];
    const serve = ['serve', '--id', '1', '--peers', `1=${peerAddressOf(address)}`];
    const storage = ['--data-dir', join(directory.path, 'data'), '--state-memory-bytes', '1MiB'];
    const replica = new TestProcess([...node, commandPath, ...serve, ...storage]);
    const clerk = new Clerk({ endpoints: [address] });
    try {
      await replica.printed('stdout', /\n/);
      const value = 'v'.repeat(500_000);
      for (let index = 0; index < 200; index += 1) await clerk.put(`key/${index}`, value);
      expect(await clerk.get('key/0')).to.equal(value);
      replica.kill('SIGTERM');
      expect((await replica.exited).exit).to.equal(0);
    } finally {
      await clerk.close();
      await replica.stop();
    }
  });

  it('simulates on a future one, which would refuse to start with a flag that it no longer has', async () => {
    const rejectFlags = `if (process.send && process.execArgv.length > 0) process.exit(9)`;
    const environment = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(rejectFlags)}` };
    const words = [process.execPath, ...futureNodeFlags, commandPath, 'sim', '--seeds', '1'];
    expect((await new TestProcess(words, environment).exited).exit).to.equal(0);
  });

  it('names the required version on an old one, and does nothing', async () => {
    const pretend = `Object.defineProperty(process.versions, 'node', { value: '25.9.0' })`;
    const environment = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(pretend)}` };
    const folder = join(directory.path, 'tls');
    const { exit, stderr } = await runCommand(['certs', folder], { environment });
    expect([exit, stderr]).to.deep.equal([
      64,
      'synod: Synod needs Node.js 26 or later, and this is 25.9.0\n',
    ]);
    expect(existsSync(folder)).to.equal(false);
  });
});
