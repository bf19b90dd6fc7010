import { expect } from 'chai';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { commandPath, killCommands, runCommand, RunningCommand } from '../../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { stopProcesses, TestProcess } from '../../support/process.js';

/** Writes to the log for a long time. It is a grandchild of the command, like `work` in `sh -c 'work; more'`. */
const work = `sh -c 'echo working; for _ in $(seq 400); do echo first >> log; sleep 0.05; done; echo finished'`;
const stubbornWork = `trap '' TERM; ${work}`;

describe('The job of synod lock', () => {
  let cluster: LocalCluster;
  let directory: TemporaryDirectory;
  let environment: Record<string, string>;
  const lock = (script: string, ...flags: string[]): RunningCommand =>
    new RunningCommand(['lock', 'L', ...flags, '--', 'sh', '-c', script], environment, directory.path);

  async function working(script: string, ...flags: string[]): Promise<RunningCommand> {
    const command = lock(script, ...flags);
    await command.printed('stdout', /working/);
    return command;
  }

  async function expectNextJobAlone(): Promise<void> {
    expect((await lock('echo second >> log; sleep 0.3; echo second >> log').exited).exit).to.equal(0);
    expect(readFileSync(join(directory.path, 'log'), 'utf8')).to.match(/^(first\n)*second\nsecond\n$/);
  }

  beforeEach(async () => {
    directory = await temporaryDirectory();
    cluster = await startLocalCluster(1);
    environment = { SYNOD_ENDPOINTS: cluster.endpoints.join() };
  });
  afterEach(async () => {
    await killCommands();
    await stopProcesses();
    await cluster.close();
    await directory.remove();
  });

  it('ends as a whole at SIGTERM', async () => {
    const command = await working(`${work}; echo more`);
    command.kill('SIGTERM');
    await expectNextJobAlone();
    expect(await command.exited).to.include({ exit: 143, stdout: 'working\n' });
  });

  for (const signal of ['SIGTERM', 'SIGKILL'] as const)
    it(`ends at ${signal} with a part that has a process group of its own`, async () => {
      const command = await working(`timeout 30 ${work}; echo more`, '--ttl', '2');
      command.kill(signal);
      await expectNextJobAlone();
      expect((await command.exited).stdout).to.equal('working\n');
    });

  it('fails if a signal cuts its background processes short', async () => {
    const command = await working(`${work} &`);
    await command.printed('stderr', /holding the lock/);
    command.kill('SIGTERM');
    expect((await command.exited).exit).to.equal(143);
  });

  it('does not run without flags that the command would take for its own', async () => {
    const { exit, stdout } = await runCommand(['lock', 'L', 'echo', 'deploy', '--timeout', '9s'], {
      environment,
    });
    expect([exit, stdout]).to.deep.equal([64, '']);
    expect(
      (await runCommand(['lock', 'L', '--ttl', '5', 'echo', 'deploy'], { environment })).stdout,
    ).to.equal('deploy\n');
  });

  it('keeps the lock while a part of it cleans up after SIGTERM', async () => {
    const cleanUp = 'sleep 1; echo first >> log; echo clean; exit';
    const command = await working(
      `sh -c 'trap "${cleanUp}" TERM; echo working; for _ in $(seq 400); do sleep 0.05; done'; echo more`,
    );
    command.kill('SIGTERM');
    await expectNextJobAlone();
    expect(await command.exited).to.include({ exit: 143, stdout: 'working\nclean\n' });
  });

  it('is killed if a part of it outlasts the program after SIGTERM', async () => {
    const command = await working(`(${stubbornWork}); echo more`, '--ttl', '2');
    command.kill('SIGTERM');
    await expectNextJobAlone();
    expect((await command.exited).stdout).to.equal('working\n');
  });

  it('keeps the lock until its background processes have finished', async () => {
    const wait = 'for _ in $(seq 400); do [ -e finish ] && break; sleep 0.05; done';
    const command = await working(`(echo working; ${wait}; echo finished) & exit 7`);
    const next = lock('true');
    await next.until('it waits in line', async () => {
      const { stdout } = await runCommand(['list', 'L/'], { environment });
      return /^(L.*\n){2}$/.test(stdout);
    });
    writeFileSync(join(directory.path, 'finish'), '');
    expect(await command.exited).to.include({ exit: 7, stdout: 'working\nfinished\n' });
    expect((await next.exited).exit).to.equal(0);
  });

  it('ends before the lock does if the process group of the command is killed', async () => {
    const command = await working(`${stubbornWork}; echo more`, '--ttl', '2');
    command.killGroup('SIGKILL');
    await expectNextJobAlone();
    expect((await command.exited).stdout).to.equal('working\n');
  });

  it('gets SIGTERM if the command is killed', async () => {
    const command = await working(`trap 'echo clean; exit' TERM; ${work}`);
    command.kill('SIGKILL');
    expect((await command.exited).stdout).to.equal('working\nclean\n');
  });

  it('ends before the lock does if the command is stopped', async () => {
    const command = await working(`${stubbornWork}; echo more`, '--ttl', '2');
    command.kill('SIGSTOP');
    await expectNextJobAlone();
    command.kill('SIGCONT');
    expect(await command.exited).to.include({ exit: 2, stdout: 'working\n' });
  });

  it('is killed if the key of the lock is deleted', async () => {
    const command = await working(`${stubbornWork}; echo more`);
    await runCommand(['del', 'L/', '--prefix'], { environment });
    const { exit, stdout, stderr } = await command.exited;
    expect([exit, stdout]).to.deep.equal([2, 'working\n']);
    expect(stderr).to.include('the lock is lost');
  });

  it('is killed if its guard is', async () => {
    const command = await working(`(${stubbornWork}) & sleep 0.5; kill -KILL $PPID; wait`);
    await expectNextJobAlone();
    expect(await command.exited).to.include({ exit: 137, stdout: 'working\n' });
  });

  it('can be a script without a first line that names its shell', async () => {
    const path = join(directory.path, 'job');
    writeFileSync(path, 'echo "$1"; cat\n', { mode: 0o755 });
    const result = await runCommand(['lock', 'L', '--', path, 'a b'], { environment, input: 'c\n' });
    expect(result).to.deep.equal({ exit: 0, stdout: 'a b\nc\n', stderr: '' });
  });

  describe('on a terminal', () => {
    const [ctrlC, ctrlZ] = ['\x03', '\x1a'];
    const synod = `${process.execPath} ${commandPath}`;

    /** Types a command into an interactive shell, in whose directory `job` is a script. */
    function typed(line: string, job: string): TestProcess {
      writeFileSync(join(directory.path, 'job'), job);
      const commandLine = ['script', '-qefc', 'bash --norc', '/dev/null'];
      const shell = new TestProcess(commandLine, environment, { directory: directory.path });
      shell.write(`${line}\n`);
      return shell;
    }

    const callers = {
      'from the prompt': `${synod} lock L -- sh job`,
      'from a script': `sh -c '${synod} lock L -- sh job; exit $?'`,
    };
    for (const [caller, line] of Object.entries(callers))
      it(`reads lines, and obeys Ctrl-Z, fg and Ctrl-C, ${caller}`, async () => {
        const shell = typed(line, 'echo ready; while read -r line < /dev/tty; do echo "got $line"; done');
        await shell.printed('stdout', /ready/);
        shell.write('one\n');
        await shell.printed('stdout', /got one/);
        shell.write(ctrlZ);
        await shell.printed('stdout', /Stopped/);
        shell.write('fg; echo "exit $?"\ntwo\n');
        await shell.printed('stdout', /got two/);
        shell.write(ctrlC);
        await expectNextJobAlone();
        shell.write('echo "at the" prompt\n');
        await shell.printed('stdout', /at the prompt/);
      });

    it('leaves the terminal to the rest of a pipeline, and gets Ctrl-C once', async () => {
      const job = `trap 'echo interrupt >&2; count=3' INT; echo ready; count=400
        while [ $((count -= 1)) -gt 0 ]; do sleep 0.05; done; echo over >&2`;
      const pager = `sh -c 'read -r a; echo "$a"; read -r b < /dev/tty; echo "got $b"'`;
      const shell = typed(`${synod} lock L -- sh job | ${pager}`, job);
      await shell.printed('stdout', /ready/);
      shell.write('one\n');
      await shell.printed('stdout', /got one/);
      shell.write(ctrlC);
      await shell.printed('stdout', /over/);
      expect(shell.stdout.match(/interrupt/g)).to.have.length(1);
    });

    it('returns the terminal to a script', async () => {
      const line = `sh -c '${synod} lock L -- sh job; read -r b; echo "script got $b"'`;
      const shell = typed(line, 'echo ready; read -r a; echo "job got $a"');
      await shell.printed('stdout', /ready/);
      shell.write('one\ntwo\n');
      await shell.printed('stdout', /job got one[^]*script got two/);
    });
  });
});
