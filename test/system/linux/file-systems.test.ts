import { expect } from 'chai';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Clerk } from '../../../src/index.js';
import { commandPath } from '../processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../processes/temporary-directory.js';
import { freePorts } from '../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../support/process.js';
import { hangLimitMs } from '../../support/run-settings.js';

/** A call fails with ENOSYS if strace leaves while it injects a fault there, so all threads are stopped for that moment. */
async function detach(strace: TestProcess, traced: TestProcess, tracePath: string): Promise<void> {
  traced.kill('SIGSTOP');
  await traced.until('all its threads have stopped', () => {
    const trace = readFileSync(tracePath, 'utf8');
    const hasStopped = (thread: string) => new RegExp(`^${thread} +--- stopped by SIGSTOP`, 'm').test(trace);
    return readdirSync(`/proc/${traced.pid}/task`).every(hasStopped);
  });
  await strace.stop('SIGTERM');
  traced.kill('SIGCONT');
}

describe('a replica on an unusual file system', () => {
  let directory: TemporaryDirectory;
  let data: string;
  let serve: string[];
  let clerk: Clerk;
  beforeEach(async () => {
    directory = await temporaryDirectory();
    data = join(directory.path, 'data');
    const port = (await freePorts(1))[0]!;
    const flags = `--id 1 --peers 1=127.0.0.1:${port + 100} --data-dir ${data} --state-memory-bytes 1MiB`;
    serve = [process.execPath, commandPath, 'serve', ...flags.split(' ')];
    clerk = new Clerk({ endpoints: [`127.0.0.1:${port}`], timeoutMs: hangLimitMs });
  });
  afterEach(async () => {
    await clerk.close();
    await stopProcesses();
    await directory.remove();
  });

  const value = 'v'.repeat(200_000);
  const stateFile = () => readdirSync(data).find((name) => /^state-\d+$/.test(name));
  const quotas = [
    {
      title: 'refuses a write of the log',
      faults: () => ['-einject=pwrite64:error=EDQUOT'],
      report: /"event":"disk-full"/,
      recovery: /"event":"disk-has-space"/,
    },
    {
      title: 'cuts a write of the state file short',
      // LMDB reports a short write as EIO.
      faults: () => [
        `-P${join(data, stateFile()!)}`,
        `-P${join(data, '.probe')}`,
        '-einject=pwrite64,pwritev,writev:retval=1',
        '-einject=write:error=EDQUOT',
      ],
      report: /disk is full|no space/,
    },
  ];
  for (const { title, faults, report, recovery } of quotas)
    it(`goes on after a quota ${title}`, async () => {
      const replica = new TestProcess(serve);
      const write = async (prefix: string) => {
        for (let index = 0; index < 12; index += 1) await clerk.put(`${prefix}/${index}`, value);
      };
      await write('before');
      await replica.until('it has a state file', () => stateFile() !== undefined);
      const trace = join(directory.path, 'trace');
      const output = [`-o${trace}`, '-etrace=pwrite64,pwritev,writev,write'];
      const strace = new TestProcess(['strace', '-f', ...output, ...faults(), `-p${replica.pid}`]);
      await strace.printed('stderr', /attached/);
      const relieved = replica.printed('stderr', report).then(() => detach(strace, replica, trace));
      await Promise.all([write('during'), relieved]);
      await write('after');
      expect(await clerk.count({ prefix: '' })).to.equal(36);
      if (recovery !== undefined) await replica.printed('stderr', recovery);
    });

  it('accepts a parent that cannot be synced, unless it has added its directory to it', async () => {
    const strace = ['strace', '-Df', '-o/dev/null', `-P${directory.path}`, '-einject=fsync:error=EINVAL'];
    expect((await new TestProcess([...strace, ...serve]).exited).exit).to.equal(78);
    mkdirSync(data, { recursive: true });
    await new TestProcess([...strace, ...serve]).printed('stderr', /"event":"serving"/);
  });
});
