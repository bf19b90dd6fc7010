import { expect } from 'chai';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../support/free-ports.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { hangLimitText, runClient } from '../support/run-client.js';
import { serveView, type ServedView } from '../support/served-view.js';
import { timingOut } from '../support/timing-out.js';
import { FakeTerminal, nothingPrinted, runCommandLine } from './fake-terminal.js';
import { expectDocumented } from './interface-page.js';

type Fields = Readonly<Record<string, unknown>>;

describe('Commands with --view-service', () => {
  let cluster: LocalCluster;
  let view: ServedView;
  let primary: string;
  let gone: string;

  const run = (...commandLine: readonly string[]) =>
    runClient([...commandLine, '--view-service', view.address]);
  const runToTimeout = (...commandLine: readonly string[]) => timingOut(4, () => run(...commandLine));
  const reportHealthy = () =>
    view.setAnswer({
      view: { viewNumber: 3, primary, backup: gone },
      acknowledged: true,
      backupReady: true,
      servers: [
        { address: primary, alive: true },
        { address: gone, alive: false },
      ],
    });

  before(async () => {
    cluster = await startLocalCluster(1);
    primary = cluster.endpoints[0]!;
    const [port] = await freePorts(1);
    gone = `127.0.0.1:${port}`;
  });
  after(() => cluster.close());
  beforeEach(async () => {
    view = await serveView();
    reportHealthy();
  });
  afterEach(() => view.close());

  it('refuse to change members', async () => {
    const { exitCode, stderr } = await run('member', 'remove', '1');
    expect(stderr).to.match(/manages the members automatically; start a server with --view-service\n$/);
    expect(exitCode).to.equal(3);
  });

  it('send requests to the primary', async () => {
    expect(await run('put', 'key', 'one')).to.deep.equal(nothingPrinted);
    expect(await run('append', 'key', ' two')).to.deep.equal(nothingPrinted);
    expect((await run('puthash', 'chain', 'x')).stdout).to.equal('\n');
    expect((await run('get', 'key')).stdout).to.equal('one two\n');
  });

  it('print the view, the status of every server, and problems', async () => {
    const { exitCode, stdout } = await run('status', '--wide');
    const [line, ...rest] = stdout.split('\n\n')[1]!.split('\n');
    expect([exitCode, line]).to.deep.equal([0, `view 3: primary ${primary}, backup ${gone}`]);
    expect(rest[0]).to.match(/^ID +ADDRESS/);
    expect(rest[1]).to.match(new RegExp(`^1 +${primary} +\\S+ +yes`));
    expect(rest[2]).to.match(new RegExp(`^- +${gone} +- +no`));
    expect(rest.slice(3)).to.deep.equal([`${gone}: connection refused`, '']);
    view.setAnswer({ view: { viewNumber: 3, primary, backup: gone }, acknowledged: true });
    expect((await run('status')).stdout).to.equal(
      `view 3: primary ${primary}, backup ${gone} (without state)\n`,
    );
    const trouble = `view 4 is waiting for its primary ${gone} to acknowledge it`;
    view.setAnswer({
      view: { viewNumber: 4, primary: gone, backup: '' },
      trouble,
      servers: [{ address: gone, alive: false }],
    });
    const troubled = (await run('status', '--wide')).stdout.split('\n\n')[1]!.split('\n');
    expect(troubled[0]).to.equal(`view 4: primary ${gone}, no backup, not acknowledged`);
    expect(troubled.slice(-2)).to.deep.equal([`view service ${view.address}: ${trouble}`, '']);
  });

  it('report that there is no view yet', async () => {
    view.setAnswer({});
    expect(await run('status')).to.deep.equal({ ...nothingPrinted, exitCode: 2, stdout: 'no view yet\n' });
    expect(JSON.parse((await run('status', '--json')).stdout)).to.deep.include({
      view: {
        viewService: view.address,
        viewNumber: 0,
        primary: null,
        backup: null,
        acknowledged: false,
        backupReady: false,
        trouble: '',
      },
      replicas: [],
    });
    expect(await runToTimeout('get', 'key')).to.deep.equal({
      exitCode: 2,
      stdout: '',
      stderr: `synod: get timed out after ${hangLimitText} (view service ${view.address}: there is no view yet)\n`,
    });
    expect((await run('snapshot', 'save', 'nowhere')).stderr).to.equal(
      `synod: no primary available (view service ${view.address}: no view yet); nothing was saved\n`,
    );
  });

  it('print the JSON fields in docs/reference/output.md', async () => {
    const status = JSON.parse((await run('status', '--json')).stdout) as Fields;
    expectDocumented(status, '`status` with `--view-service`');
    expectDocumented(status['view'], '`view`');
    expect(status['view']).to.include({ viewNumber: 3, primary, backup: gone, acknowledged: true });
    expect((status['replicas'] as Fields[]).map(({ endpoint }) => endpoint)).to.deep.equal([primary, gone]);
  });

  it('include the view service and its answer in error messages', async () => {
    view.setAnswer({ view: { viewNumber: 4, primary: gone, backup: '' }, trouble: 'some trouble' });
    expect(await runToTimeout('put', 'key', 'value')).to.deep.equal({
      exitCode: 2,
      stdout: '',
      stderr:
        `synod: put timed out after ${hangLimitText} (view service ${view.address}: some trouble; ` +
        `${gone}: connection refused); nothing was written\n`,
    });
    expect(JSON.parse((await runToTimeout('get', 'key', '--json')).stdout))
      .to.have.nested.property('error.endpoints')
      .that.deep.equals([
        { endpoint: view.address, problem: 'some trouble' },
        { endpoint: gone, problem: 'connection refused' },
      ]);
    view.setAnswer({ view: { viewNumber: 4, primary: gone, backup: '' }, acknowledged: true });
    expect((await runToTimeout('get', 'key')).stderr).to.equal(
      `synod: get timed out after ${hangLimitText} (view service ${view.address}: ok; ${gone}: connection refused)\n`,
    );
    expect((await run('snapshot', 'save', 'nowhere')).stderr).to.equal(
      `synod: no replica sent a snapshot (tried ${gone}, the primary according to view service ${view.address}; ` +
        'last error: connection refused); nothing was saved\n',
    );
  });

  it('exit with code 2 if the view service is not reachable', async () => {
    await view.close();
    expect(await run('status')).to.deep.equal({
      exitCode: 2,
      stdout: '',
      stderr: `synod: view service not reachable (${view.address}: connection refused)\n`,
    });
    expect(await runToTimeout('get', 'key')).to.deep.equal({
      exitCode: 2,
      stdout: '',
      stderr: `synod: get timed out after ${hangLimitText} (view service ${view.address}: connection refused)\n`,
    });
  });

  it('save a snapshot of the primary', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'synod-view-'));
    try {
      const commandLine = ['snapshot', 'save', join(directory, 'backup'), '--view-service', view.address];
      const { exitCode, stdout } = await runCommandLine([...commandLine, '--json']);
      expect([exitCode, (JSON.parse(stdout) as Fields)['endpoint']]).to.deep.equal([0, primary]);
    } finally {
      await rm(directory, { recursive: true });
    }
  });

  it('exit with code 130 on Ctrl-C', async () => {
    const terminal = new FakeTerminal();
    terminal.interrupt();
    const left = { exitCode: 130, stdout: '', stderr: 'synod: interrupted\n' };
    expect(await runCommandLine(['status', '--view-service', view.address], terminal)).to.deep.equal(left);
  });

  it('reject --endpoints, and an invalid address', async () => {
    const wrong = [
      [
        ['--view-service', 'a:1', '--endpoints', 'a:2'],
        /'--view-service <address>' cannot be used with .*'--endpoints/,
      ],
      [['--view-service', 'a'], /"a" is not an address: expected HOST:PORT/],
      [['--view-service', 'a:0'], /needs a port from 1/],
    ] as const;
    for (const command of [['get', 'k'], ['put', 'k', 'v'], ['status'], ['snapshot', 'save', 'f']]) {
      for (const [flags, pattern] of wrong) {
        const { exitCode, stderr } = await runCommandLine([...command, ...flags]);
        expect(exitCode).to.equal(64);
        expect(stderr).to.match(pattern);
      }
    }
    process.env['SYNOD_ENDPOINTS'] = 'a:2';
    try {
      const { exitCode, stderr } = await runCommandLine(['get', 'k', '--view-service', 'a:1']);
      expect(exitCode).to.equal(64);
      expect(stderr).to.match(/cannot be used with environment variable 'SYNOD_ENDPOINTS'/);
    } finally {
      delete process.env['SYNOD_ENDPOINTS'];
    }
  });
});
