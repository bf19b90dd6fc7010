import { expect } from 'chai';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { partOf } from '../../correctness/scenarios/report.js';
import { freePorts } from '../../support/free-ports.js';
import { runClient } from '../../support/run-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { killCommands, runCommand, RunningCommand } from './command.js';
import { noDeadPings, viewStatus } from './primary-backup.js';
import { temporaryDirectory, type TemporaryDirectory } from './temporary-directory.js';

describe('synod viewd and synod serve --engine primary-backup', () => {
  let directory: TemporaryDirectory;
  let viewService: string;
  let address: string;
  beforeEach(async () => {
    directory = await temporaryDirectory();
    [viewService, address] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string];
  });
  afterEach(async () => {
    await killCommands();
    await directory.remove();
  });

  const listening = async (...commandLine: readonly string[]): Promise<RunningCommand> => {
    const command = new RunningCommand(commandLine, {}, directory.path);
    await command.printed('stdout', /\n/);
    return command;
  };
  const viewd = (...flags: readonly string[]) =>
    listening('viewd', '--listen', viewService, ...noDeadPings, ...flags);
  const serve = (...flags: readonly string[]) =>
    listening(
      'serve',
      '--engine',
      'primary-backup',
      '--view-service',
      viewService,
      '--address',
      address,
      ...flags,
    );

  for (const signal of partOf('signal of viewd', ['SIGINT', 'SIGTERM'] as const)) {
    it(`print their startup messages, and exit with code 0 on ${signal}`, async () => {
      const views = await viewd();
      expect(views.stdout).to.equal(`viewd pid ${views.pid} ${viewService}\n`);
      expect(views.stderr)
        .to.match(/^the view service is a single point of failure: .* must not be restarted/m)
        .and.not.contain('encrypted');
      const server = await serve();
      expect(server.stdout).to.equal(`server pid ${server.pid} ${address}\n`);
      expect(server.stderr).to.match(
        new RegExp(
          `^server ${address} keeps its state in memory and uses no data directory; .* empty state$`,
          'm',
        ),
      );
      const put = await runClient(['put', 'key', 'value', '--view-service', viewService]);
      expect(put).to.deep.equal({ exitCode: 0, stdout: '', stderr: '' });
      expect(await readdir(directory.path)).to.deep.equal([]);
      for (const command of [server, views]) {
        command.kill(signal);
        expect((await command.exited).exit).to.equal(0);
      }
    });
  }

  it('accept --id, and --in-memory without effect', async () => {
    const server = await serve('--id', '7', '--in-memory');
    expect(server.stdout).to.equal(`replica 7 pid ${server.pid} ${address}\n`);
    expect(server.stderr).to.match(/^replica 7 keeps its state in memory/m);
    const { stdout } = await runClient(['status', '--wide', '--endpoints', address]);
    expect(stdout).to.match(new RegExp(`^7 +${address} +\\S+ +yes +no +primary-backup +- +0:idle `, 'm'));
    expect(stdout).to.match(/^replica 7: the view service is not responding/m);
  });

  it('are listed by status with view and role', async () => {
    await viewd();
    await serve();
    await until('the server is the primary', hangLimitMs, async () => {
      return (await viewStatus(viewService)).view.acknowledged || undefined;
    });
    const { stdout } = await runClient(['status', '--wide', '--view-service', viewService]);
    expect(stdout).to.match(new RegExp(`^- +${address} +\\S+ +yes +yes +primary-backup +- +1:primary `, 'm'));
    const json = await runClient(['status', '--json', '--endpoints', address]);
    const [server] = (JSON.parse(json.stdout) as { replicas: { id: number; view: unknown }[] }).replicas;
    expect(server).to.include({ id: 0, engine: 'primary-backup', storage: null, leader: null });
    expect(server!.view).to.deep.equal({
      viewService,
      viewNumber: 1,
      primary: address,
      backup: null,
      acknowledged: true,
      role: 'primary',
    });
  });

  it('warn with --insecure about missing encryption if they listen beyond loopback', async () => {
    const port = viewService.split(':')[1]!;
    const views = await listening('viewd', '--insecure', '--listen', `[::ffff:127.0.0.1]:${port}`);
    expect(views.stderr).to.match(/^warning: .* connections are not encrypted or authenticated$/m);
  });

  it('exit with code 69 if the address is in use', async () => {
    await viewd();
    const inUse = (at: string) => ({
      exit: 69,
      stdout: '',
      stderr: `synod: cannot listen on ${at}: address already in use\n`,
    });
    const flags = ['--log-level', 'silent'];
    expect(await runCommand(['viewd', '--listen', viewService, ...flags])).to.deep.equal(inUse(viewService));
    const elsewhere = ['--view-service', address, '--address', viewService];
    expect(await runCommand(['serve', '--engine', 'primary-backup', ...elsewhere, ...flags])).to.deep.equal(
      inUse(viewService),
    );
  });

  it('replace a stale socket file, but not a socket in use', async () => {
    viewService = `unix:${join(directory.path, 'view')}`;
    const first = await viewd();
    expect(await runCommand(['viewd', '--listen', viewService, '--log-level', 'silent'])).to.deep.equal({
      exit: 69,
      stdout: '',
      stderr: `synod: cannot listen on ${viewService}: address already in use\n`,
    });
    first.kill('SIGKILL');
    await first.exited;
    expect(await readdir(directory.path)).to.deep.equal(['view']);
    expect((await viewd()).stdout).to.match(/^viewd pid \d+ unix:/);
  });
});
