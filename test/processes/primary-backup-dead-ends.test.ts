import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { runCommandLine } from '../cli/fake-terminal.js';
import { freePorts } from '../support/free-ports.js';
import { until } from '../support/until.js';
import { killCommands, runCommand, RunningCommand } from './command.js';
import { settledView, viewStatus } from './primary-backup.js';

/** The two states of the view-service lab in which no view change is possible, as reported by the commands. */
describe('A dead end of primary/backup', () => {
  let viewService: string;
  let first: string;
  let second: string;
  beforeEach(async () => {
    [viewService, first, second] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`) as [
      string,
      string,
      string,
    ];
  });
  afterEach(killCommands);

  const started = async (...commandLine: readonly string[]): Promise<RunningCommand> => {
    const command = new RunningCommand([...commandLine, '--log-level', 'silent']);
    await command.printed('stdout', /\n/);
    return command;
  };
  const serve = (address: string, ...flags: readonly string[]) =>
    started(
      'serve',
      '--engine',
      'primary-backup',
      '--view-service',
      viewService,
      '--address',
      address,
      ...flags,
    );
  const kill = async (command: RunningCommand): Promise<void> => {
    command.kill('SIGKILL');
    await command.exited;
  };

  /** Expects the reason in the output of status and in the error message of get, with both kinds of address. */
  const expectReported = async (trouble: string, server: string): Promise<void> => {
    await until('the view service reports the reason', 30_000, async () => {
      return (await viewStatus(viewService)).view.trouble === trouble || undefined;
    });
    await until('the server reports the reason', 30_000, async () => {
      const { stdout } = await runCommand(['status', '--wide', '--endpoints', server]);
      return stdout.split('\n').includes(`server ${server}: ${trouble}`) || undefined;
    });
    const { exit, stdout } = await runCommand(['status', '--wide', '--view-service', viewService]);
    expect(exit).to.equal(0);
    expect(stdout.split('\n')).to.include(`view service ${viewService}: ${trouble}`);
    for (const flags of [
      ['--view-service', viewService],
      ['--endpoints', server],
    ]) {
      // The start of a process takes seconds on a busy machine, so this call runs in the process of the test.
      const askedAtMs = performance.now();
      const get = await runCommandLine(['get', 'key', '--timeout', '2s', ...flags]);
      expect(performance.now() - askedAtMs).to.be.within(2000, 5000);
      expect([get.exitCode, get.stdout]).to.deep.equal([2, '']);
      expect(get.stderr).to.match(/^synod: get timed out after 2s \(.*\)\n$/);
      expect(get.stderr).to.contain(trouble);
    }
  };

  it('is reported after the last server with the data has restarted empty', async () => {
    await started('viewd', '--listen', viewService);
    const server = await serve(first);
    expect((await runCommand(['put', 'key', 'value', '--view-service', viewService])).exit).to.equal(0);
    await kill(server);
    await serve(first);
    await expectReported(
      `view 1: its only holder of the data ${first} is gone; a restarted server is empty and cannot take over`,
      first,
    );
  });

  it('is reported if a primary fails before it acknowledges its view', async () => {
    // Long enough to kill the backup between the failure of the primary and the next view.
    const pings = ['--ping-interval', '400ms'];
    await started('viewd', '--listen', viewService, ...pings);
    const primary = await serve(first, ...pings);
    await until('there is a primary', 30_000, async () => {
      return (await viewStatus(viewService)).view.acknowledged || undefined;
    });
    const backup = await serve(second, ...pings);
    const { viewNumber } = (await settledView(viewService, 2)).view;
    await kill(primary);
    await sleep(1000);
    await kill(backup);
    await until('the backup is the primary', 30_000, async () => {
      return (await viewStatus(viewService)).view.primary === second || undefined;
    });
    await serve(second, ...pings);
    await expectReported(`view ${viewNumber + 1} waits for its primary ${second} to acknowledge it`, second);
  });
});
