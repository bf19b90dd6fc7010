import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { itWhenExhaustive } from '../../support/exhaustive.js';
import { commandPath, killCommands, runCommand, RunningCommand } from './command.js';

const run = promisify(execFile);

interface Report {
  readonly interrupted: boolean;
  readonly engines: readonly {
    readonly engine: string;
    readonly passed: number;
    readonly operations: { readonly finished: number };
    readonly failures: unknown;
  }[];
}

describe('synod sim', () => {
  afterEach(killCommands);

  it('simulates seeds in worker processes, and prints one object with --json', async () => {
    const { exit, stdout, stderr } = await runCommand([
      ...['sim', '--engine', 'omnipaxos', '--seeds', '2', '--jobs', '2', '--json'],
    ]);
    expect([exit, stderr]).to.deep.equal([0, '']);
    const { interrupted, engines } = JSON.parse(stdout) as Report;
    expect(interrupted).to.equal(false);
    expect(engines).to.have.length(1);
    expect(engines[0]).to.deep.include({ engine: 'omnipaxos', passed: 2, failures: [] });
    expect(engines[0]!.operations.finished).to.be.above(333);
  });

  it('prints the trace of a seed with one line per event, then the verdict', async () => {
    const { exit, stdout } = await runCommand(['sim', '--seed', '3', '--steps', '500', '--trace']);
    expect(exit).to.equal(0);
    const lines = stdout.split('\n');
    const verdict = lines.indexOf('passed within 500 steps');
    const messages = lines.filter((line) => /^\d+\.\d{3} replica-\d>replica-\d /.test(line));
    expect(messages.length).to.be.above(50);
    expect(lines.indexOf(messages.at(-1)!)).to.be.below(verdict);
    expect(stdout).to.match(/^[ -~\n]*$/);
  });

  itWhenExhaustive('prints the whole trace to a slow reader', async () => {
    const flags = ['sim', '--seed', '3', '--steps', '500', '--trace'];
    const { stdout } = await runCommand(flags);
    const slowly = await run(
      'sh',
      ['-c', `"$@" | { sleep 3; cat; }`, 'sh', process.execPath, commandPath, ...flags],
      { maxBuffer: 64 * 1024 * 1024 },
    );
    // Exceeds the capacity of a pipe.
    expect(stdout.length).to.be.above(65_536);
    expect(slowly.stdout).to.equal(stdout);
  });

  itWhenExhaustive('prints the totals so far on Ctrl-C', async () => {
    const command = new RunningCommand(['sim', '--seeds', '100000', '--jobs', '2']);
    await command.printed('stderr', /^paxos \d+ of 100000 seeds, .*left$/m);
    command.pressCtrlC();
    const { exit, stdout, stderr } = await command.exited;
    expect(exit).to.equal(0);
    expect(stdout).to.match(/^paxos: \d+ seeds, \d+ passed, 0 failed\n/);
    expect(stderr).to.match(/\ninterrupted; the totals cover the seeds simulated so far\n$/);
  });
});
