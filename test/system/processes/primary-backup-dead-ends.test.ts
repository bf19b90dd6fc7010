import { expect } from 'chai';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitText, runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { timingOut } from '../../support/timing-out.js';
import { until } from '../../support/until.js';
import { killCommands, RunningCommand } from './command.js';
import { noDeadPings, settledView, viewStatus } from './primary-backup.js';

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
  const serve = (address: string) =>
    started('serve', '--engine', 'primary-backup', '--view-service', viewService, '--address', address);
  const kill = async (command: RunningCommand): Promise<void> => {
    command.kill('SIGKILL');
    await command.exited;
  };

  /** Expects the reason in the output of status and in the error message of get, with both kinds of address. */
  const expectReported = async (trouble: string, server: string): Promise<void> => {
    await until('the view service reports the reason', hangLimitMs, async () => {
      return (await viewStatus(viewService)).view.trouble === trouble || undefined;
    });
    await until('the server reports the reason', hangLimitMs, async () => {
      const { stdout } = await runClient(['status', '--wide', '--endpoints', server]);
      return stdout.split('\n').includes(`server ${server}: ${trouble}`) || undefined;
    });
    const { exitCode, stdout } = await runClient(['status', '--wide', '--view-service', viewService]);
    expect(exitCode).to.equal(2);
    expect(stdout.split('\n')).to.include(`view service ${viewService}: ${trouble}`);
    for (const flags of [
      ['--view-service', viewService],
      ['--endpoints', server],
    ]) {
      const get = await timingOut(4, () => runClient(['get', 'key', ...flags]));
      expect([get.exitCode, get.stdout]).to.deep.equal([2, '']);
      expect(get.stderr).to.match(new RegExp(`^synod: get timed out after ${hangLimitText} \\(.*\\)\n$`));
      expect(get.stderr).to.contain(trouble);
    }
  };

  it('is reported after the last server with the data has restarted empty', async () => {
    await started('viewd', '--listen', viewService);
    const server = await serve(first);
    expect((await runClient(['put', 'key', 'value', '--view-service', viewService])).exitCode).to.equal(0);
    await kill(server);
    await serve(first);
    await expectReported(
      `view 1: the only server with the data, ${first}, is gone; a restarted server is empty and cannot take over`,
      first,
    );
  });

  it('is reported if a primary fails before it acknowledges its view', async () => {
    await started('viewd', '--listen', viewService, ...noDeadPings);
    const primary = await serve(first);
    await until('there is a primary', hangLimitMs, async () => {
      return (await viewStatus(viewService)).view.acknowledged || undefined;
    });
    const backup = await serve(second);
    const { viewNumber } = (await settledView(viewService, 2)).view;
    await kill(backup);
    await kill(primary);
    // The view service learns of this failure by the restart, and promotes the backup, which it takes to be alive.
    await serve(first);
    await until('the backup is the primary', hangLimitMs, async () => {
      return (await viewStatus(viewService)).view.primary === second || undefined;
    });
    await serve(second);
    await expectReported(
      `view ${viewNumber + 1} is waiting for its primary ${second} to acknowledge it`,
      second,
    );
  });
});
