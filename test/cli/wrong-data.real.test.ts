import { expect } from 'chai';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hashToken } from '../../src/api/access/policy.js';
import { Clerk } from '../../src/client/clerk.js';
import { commandPath, killCommands, RunningCommand } from '../system/processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { startLocalCluster, type LocalCluster } from '../support/local-cluster.js';
import { TestProcess, type ExitedProcess } from '../support/process.js';
import { hangLimitMs } from '../support/run-settings.js';

describe('A command with exported variables or an empty argument', () => {
  const token = 'of-production';
  let directory: TemporaryDirectory;
  let clusters: LocalCluster[];
  let production: Clerk;
  let staging: Clerk;
  let exported: Record<string, string>;
  const save = (name: string, text: string): void => writeFileSync(join(directory.path, name), text);
  const counts = (): Promise<number[]> =>
    Promise.all([production, staging].map((clerk) => clerk.count({ prefix: '' })));

  function run(words: readonly string[], input = '', variables = {}): Promise<ExitedProcess> {
    const command = new RunningCommand(words, { ...exported, ...variables }, directory.path);
    command.input(input);
    return command.exited;
  }

  async function expectRefusal(running: Promise<ExitedProcess>, remedy: string): Promise<void> {
    const { exit, stderr } = await running;
    expect(stderr).to.include(remedy);
    expect(exit).to.be.oneOf([3, 64]);
    expect(await counts()).to.deep.equal([1, 1]);
  }

  before(async () => {
    directory = await temporaryDirectory();
    // Staging accepts the token too, so a command succeeds there exactly if it sends it.
    const tokenHashes = [Buffer.from(hashToken(token)).toString('hex')];
    save('access.json', JSON.stringify({ users: { admin: { roles: ['root'], tokenHashes } } }));
    const access = join(directory.path, 'access.json');
    const first = await startLocalCluster(1, { access });
    const second = await startLocalCluster(1, { access });
    clusters = [first, second];
    production = new Clerk({ endpoints: first.endpoints, token, timeoutMs: hangLimitMs });
    staging = new Clerk({ endpoints: second.endpoints, token, timeoutMs: hangLimitMs });
    exported = { SYNOD_ENDPOINTS: first.endpoints.join(), SYNOD_TOKEN: token };
    save('token', token);
    save('production.yaml', `endpoints: ${first.endpoints.join()}\ntoken-file: token`);
    save('staging.yaml', `endpoints: ${second.endpoints.join()}\ntoken-file: token`);
    save('anonymous.yaml', `endpoints: ${second.endpoints.join()}`);
    save('user.yaml', `endpoints: ${second.endpoints.join()}\nuser: root`);
    save('nowhere.yaml', 'token-file: token');
  });
  beforeEach(() => Promise.all([production, staging].map((clerk) => clerk.put('config/a', '1'))));
  after(async () => {
    await killCommands();
    await Promise.all([production, staging].map((clerk) => clerk.close()));
    await Promise.all(clusters.map((cluster) => cluster.close()));
    await directory.remove();
  });

  const remove = ['del', 'config/', '--prefix'];

  it('uses the cluster of a connections file on the command line', async () => {
    const variables = { SYNOD_USER: 'root', SYNOD_CA: 'missing.crt', SYNOD_CONNECTIONS: 'production.yaml' };
    const result = await run([...remove, '--connections', 'staging.yaml'], '', variables);
    expect(result).to.deep.equal({ exit: 0, stdout: '1\n', stderr: '' });
    expect(await counts()).to.deep.equal([1, 0]);
  });

  const shells = [
    ['--connections staging.yaml', ''],
    ['--connections production.yaml', '--connections staging.yaml'],
    ['--endpoints PRODUCTION --token-file token', '--connections staging.yaml'],
  ] as const;
  for (const [ofShell, ofLine] of shells)
    it(`does so in shell ${ofShell} with the line del ${ofLine}`, async () => {
      const flags = ofShell.replace('PRODUCTION', exported['SYNOD_ENDPOINTS'] ?? '').split(' ');
      const result = await run(['shell', ...flags], `${remove.join(' ')} ${ofLine}\n`);
      expect(result).to.deep.equal({ exit: 0, stdout: '1\n', stderr: '' });
      expect(await counts()).to.deep.equal([1, 0]);
    });

  it('sends no secret of the environment or of a shell to that cluster', async () => {
    const anonymous = [...remove, '--connections', 'anonymous.yaml'];
    await expectRefusal(run(anonymous), 'token');
    await expectRefusal(run(['shell', '--connections', 'production.yaml'], anonymous.join(' ')), 'token');
    const withUser = run([...remove, '--connections', 'user.yaml'], '', { SYNOD_PASSWORD: 'secret' });
    await expectRefusal(withUser, 'password-file');
  });

  it('refuses to guess between a file and a variable', async () => {
    await expectRefusal(run([...remove, '--connections', 'nowhere.yaml']), 'add endpoints');
    await expectRefusal(run(remove, '', { SYNOD_CONNECTIONS: 'staging.yaml' }), 'unset one');
  });

  it('previews an undo with a command that keeps the file', async () => {
    const { revision } = await staging.transaction({ then: [] });
    await staging.delete('config/a');
    const { stdout } = await run([
      'undo',
      'config/',
      '--to',
      `${revision}`,
      '--connections',
      'staging.yaml',
      '--json',
    ]);
    expect(stdout).to.include('--connections staging.yaml');
  });

  const widened = [
    ['del', '', '--prefix'],
    ['export', ''],
    ['undo', '', '--to', '1', '--delete-new', '--yes'],
    ['shard', 'allow', '', '--each-key'],
    ['shard', 'move', '', '1'],
    ['shard', 'gather', ''],
  ];
  for (const words of widened)
    it(`refuses ${words.map((word) => word || "''").join(' ')}`, () =>
      expectRefusal(run(words), '--allow-empty-prefix'));

  it('refuses the same in a shell and in a transaction', async () => {
    await expectRefusal(run(['shell'], 'del "" --prefix\n'), '--allow-empty-prefix');
    for (const keys of [{ prefix: '' }, { from: '', to: 'z' }, { prefix: 'config/', from: '' }]) {
      const transaction = JSON.stringify({ then: [], else: [{ delete: keys }] });
      await expectRefusal(run(['txn', '-'], transaction), 'would begin at the first key');
    }
  });

  it('takes all keys when asked to', async () => {
    expect((await run(['export'])).stdout).to.equal('{"key":"config/a","value":"1"}\n');
    expect((await run(['del', '', '--prefix', '--allow-empty-prefix'])).stdout).to.equal('1\n');
    await production.put('config/a', '1');
    await run(['txn', '-'], JSON.stringify({ then: [{ delete: { from: '\0', to: '\0' } }] }));
    expect(await counts()).to.deep.equal([0, 1]);
  });

  it('refuses to write an argument that is not UTF-8', async () => {
    for (const words of ['caf\\351 value', 'key s\\351cret']) {
      const script = `exec "$@" $(printf '${words}')`;
      const put = [process.execPath, commandPath, 'put'];
      const { exit, stderr } = await new TestProcess(['sh', '-c', script, 'sh', ...put], exported).exited;
      expect([exit, stderr.includes('not valid UTF-8')]).to.deep.equal([3, true]);
    }
  });

  it('refuses a lock without a name', () => expectRefusal(run(['lock', '', '--', 'true']), 'name of a lock'));

  it('issues no certificates into the working directory', async () => {
    const empty = join(directory.path, 'empty');
    mkdirSync(empty);
    expect((await new RunningCommand(['certs', ''], {}, empty).exited).exit).to.equal(64);
    expect(readdirSync(empty)).to.deep.equal([]);
  });
});
