import { expect } from 'chai';
import { join } from 'node:path';
import { exitCodes } from '../../src/cli/errors.js';
import { range } from '../api/etcd/etcd-client.js';
import { archivedThrough, restore } from '../backup/archive/archived-cluster.js';
import { base64, httpClient } from '../gateway/http-client.js';
import { Groups } from '../support/groups.js';
import { largeRevision, withLargeRevision } from '../support/largest-revision.js';
import { runClient } from '../support/run-client.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { FakeTerminal, runCommandLine } from './fake-terminal.js';

const at = (groups: Groups) => ['--endpoints', groups.endpoints(1).join()];

/** Returns the output of a command that must succeed. */
async function synod(groups: Groups, line: string): Promise<string> {
  const { exitCode, stdout, stderr } = await runClient([...line.split(' '), ...at(groups)]);
  expect(exitCode, `${line}: ${stdout}${stderr}`).to.equal(exitCodes.done);
  return stdout;
}

const write = async (groups: Groups, key: string, value: string): Promise<number> =>
  (await groups.clerk().transaction({ then: [{ put: key, value }] })).revision;

/** Gives a key two values, and names their revisions to each command that takes one. */
async function expectCommandsWork(groups: Groups, key: string): Promise<void> {
  const first = await write(groups, key, 'first');
  const second = await write(groups, key, 'second');
  expect(first).to.be.within(largeRevision, second - 1);
  expect(await synod(groups, `get ${key} --at ${first}`)).to.equal('first\n');
  const listed = await synod(groups, `history ${key} --before ${second}`);
  expect(listed).to.include(`${first} `).and.not.to.include(`${second} `);

  const terminal = new FakeTerminal();
  const watch = runClient(['watch', key, '--from-revision', `${second}`, '--json', ...at(groups)], terminal);
  await until('the watch prints', hangLimitMs, () => terminal.stdout + terminal.stderr || undefined);
  terminal.interrupt();
  expect((await watch).stdout)
    .to.include('second')
    .and.to.include(`${second}`);

  const stale = await runClient(['put', key, 'stale', '--if-revision', `${second - 1}`, ...at(groups)]);
  expect(stale.exitCode).to.equal(exitCodes.refused);
  await synod(groups, `undo --exact ${key} --to ${first} --seen ${second} --yes`);
  expect(await synod(groups, `get ${key}`)).to.equal('first\n');
  const third = await write(groups, key, 'third');
  await synod(groups, `put ${key} fourth --if-revision ${third}`);
  expect(await synod(groups, `compact ${second}`)).to.include(`before revision ${second}\n`);
}

describe('a cluster near the largest revision', () => {
  const withFiles = (directory: string) => ({
    stateMemoryBytes: 1,
    trail: { directory: join(directory, 'trail') },
    backups: { directory: join(directory, 'backups'), archive: true },
  });

  it('serves the commands, also from its state file, its trail and its archive', () =>
    withLargeRevision(1, withFiles, async (groups) => {
      const archive = join(groups.directory, 'backups');
      await archivedThrough(archive, largeRevision);
      const old = await write(groups, 'kept', 'old');
      const last = await write(groups, 'kept', 'new');
      await expectCommandsWork(groups, 'key');
      await archivedThrough(archive, last);
      await groups.stop(1);
      await groups.start(1);
      expect(await synod(groups, 'history kept --wide')).to.match(new RegExp(`^${old} .*create`, 'm'));
      expect(await synod(groups, `get kept --at ${old} --archive ${archive}`)).to.equal('old\n');

      const restored = await restore(
        groups.directory,
        archive,
        '--at-revision',
        `${old}`,
        '--bump-revision',
        '0',
      );
      const { kvs } = await restored.use((client) => client.range(range('kept')));
      expect(kvs.map(({ value, modRevision }) => `${String(value)} ${modRevision}`)).to.deep.equal([
        `old ${old}`,
      ]);

      const file = join(groups.directory, 'etcd.db');
      await synod(groups, `snapshot save ${file} --format etcd`);
      const { stdout } = await runCommandLine(['etcdutl', 'snapshot', 'status', file]);
      expect(stdout).to.include(`, ${last + 5},`);
      const fromEtcd = await restore(groups.directory, file, '--bump-revision', '0');
      expect(fromEtcd.field('revision'), fromEtcd.stderr).to.equal(`${last + 5}`);
      const hashed = await runCommandLine(['etcdutl', 'hashkv', file, '--rev', `${last + 3}`]);
      expect(hashed.stdout, hashed.stderr).to.include(`${last + 3}`);
    }));

  it('serves the commands with keys that have moved to another group', () =>
    withLargeRevision(
      2,
      () => ({}),
      async (groups) => {
        const before = await write(groups, 't/a/moved', 'old');
        await groups.allow('t/');
        await groups.join(2);
        await groups.move('t/a/', 2);
        await write(groups, 't/a/moved', 'new');
        expect(await synod(groups, `get t/a/moved --at ${before}`)).to.equal('old\n');
        await expectCommandsWork(groups, 't/a/key');
      },
    ));

  it('takes its revisions as numbers at the gateway, and gives them to locks', () =>
    withLargeRevision(
      1,
      () => ({}),
      async (groups) => {
        const first = await write(groups, 'key', 'first');
        await write(groups, 'key', 'second');
        const gateway = httpClient(groups.endpoints(1)[0]!);
        const { body } = await gateway.call('/v3/kv/range', { key: base64('key'), revision: first });
        expect(body).to.nested.include({
          'kvs[0].value': base64('first'),
          'kvs[0].mod_revision': `${first}`,
        });
        const lock = await groups.clerk().lock('lock');
        expect(lock.fence).to.equal(first + 2);
        await lock.release();
      },
    ));

  it('is reached by a bump from a backup that precedes all revisions from the clock', () =>
    Groups.with({ groups: 1 }, async (groups) => {
      const saved = await write(groups, 'key', 'value');
      const file = join(groups.directory, 'backup.db');
      await synod(groups, `snapshot save ${file}`);
      const bumped = (bump: number) => restore(groups.directory, file, '--bump-revision', `${bump}`);
      expect((await bumped(2 ** 52 - saved)).field('revision')).to.equal(`${2 ** 52}`);
      expect((await bumped(2 ** 52)).stderr).to.include(`from 0 to ${2 ** 52 - saved}`);
    }));

  it('is not mistaken for one beyond the exact numbers', async () => {
    const { exitCode, stderr } = await runClient(['watch', 'key', '--from-revision', '9007199254740993']);
    expect(exitCode).to.equal(exitCodes.usage);
    expect(stderr).to.include('from 1 to 9007199254740991');
  });
});
