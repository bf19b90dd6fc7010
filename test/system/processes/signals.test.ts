import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { startReplica } from '../../../src/index.js';
import { etcdMembers } from '../../support/etcd-members.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

const shown = (field: string, { pid }: TestProcess): string =>
  execFileSync('ps', ['-ww', '-o', `${field}=`, '-p', `${pid}`], { encoding: 'utf8' }).trim();

describe('the process of a replica', () => {
  let directory: TemporaryDirectory;
  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(() => stopProcesses().then(() => directory.remove()));

  async function serve(wrapper: readonly string[], environment = {}): Promise<TestProcess> {
    const peers = `1=127.0.0.1:${(await freePorts(1))[0]! + 100}`;
    const words = [...wrapper, resolve('synod'), 'serve', '--id', '1', '--peers', peers];
    const replica = new TestProcess(words, environment, { directory: directory.path });
    await replica.printed('stderr', /"event":"serving"/);
    return replica;
  }

  it('has the name of its program, and shows its flags', async () => {
    const members = await etcdMembers('synod', directory.path, 1);
    const [replica] = await Promise.all([serve([]), members.start()]);
    expect([shown('comm', replica), shown('comm', members.daemons[0]!)]).to.deep.equal(['synod', 'etcd']);
    expect(shown('args', members.daemons[0]!)).to.match(/^etcd --name m0 .* --listen-peer-urls=\S+:\d+$/);
  });

  it('ignores SIGUSR1, SIGUSR2, SIGALRM and SIGHUP under nohup', async () => {
    const replica = await serve(['nohup']);
    for (const signal of ['SIGUSR1', 'SIGUSR2', 'SIGALRM', 'SIGHUP'] as const) replica.kill(signal);
    await replica.stop('SIGTERM');
    expect(replica.exit).to.equal(0);
    expect(replica.stderr).not.to.match(/debugger|inspector/i);
  });

  it('leaves signals to the flags of Node.js that ask for them, and ends with its terminal', async () => {
    const replica = await serve([], { NODE_OPTIONS: '--inspect-port=0 --report-on-signal' });
    replica.kill('SIGUSR1');
    await replica.printed('stderr', /Debugger listening/);
    replica.kill('SIGUSR2');
    await replica.until('it writes a report', () => readdirSync(directory.path).join().includes('report.'));
    await replica.stop('SIGHUP');
    expect(replica.exit).to.equal('SIGHUP');
  });

  it('is left alone by the library', async () => {
    const state = () => [
      process.title,
      process.eventNames().filter((name) => String(name).startsWith('SIG')),
    ];
    const before = state();
    const replica = await startReplica();
    const during = state();
    await replica.close();
    expect(during).to.deep.equal(before);
  });
});
