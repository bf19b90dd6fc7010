import { expect } from 'chai';
import { join } from 'node:path';
import { exitCodes } from '../../src/cli/errors.js';
import { HistoryLines, lineOf } from '../../src/history/lines.js';
import { put, remove } from '../api/etcd/etcd-client.js';
import { etcdAt } from '../api/shards/three-groups.js';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { archivedThrough } from '../backup/archive/archived-cluster.js';
import { Groups } from '../support/groups.js';
import { runClient } from '../support/run-client.js';
import { callAt, enableAuth } from '../support/users.js';
import { expectDocumented } from './interface-page.js';

interface Listing {
  readonly changes: {
    revision: number;
    time: string | null;
    kind: string;
    key: string;
    keys: number;
    bytes: number;
  }[];
  readonly hasMore: boolean;
  readonly gaps: object[];
}

const history = (groups: Groups, ...words: string[]) =>
  runClient(['history', ...words, '--endpoints', groups.endpoints(1).join()]);
async function listing(groups: Groups, ...words: string[]) {
  const { exitCode, stdout, stderr } = await history(groups, ...words, '--json');
  expect(exitCode, stdout + stderr).to.equal(0);
  return JSON.parse(stdout) as Listing;
}
const briefly = ({ changes }: Listing) =>
  changes.map(({ kind, key, keys, bytes }) => `${kind} ${key} ${keys} ${bytes}`);

describe('synod history', () => {
  it('lists the changes in all groups, newest first', () =>
    Groups.with({ groups: 2, optionsOf: () => ({ bcryptCost: 4 }) }, async (groups) => {
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/a/', 2);
      const client = etcdAt(groups)(1);
      await client.put({ ...put('', ''), key: Buffer.from('t/b/\xff', 'latin1') });
      for (const value of ['1', '333']) await client.put(put('t/a/1', value));
      await client.put(put('t/a/10', '22'));
      const { revision } = (await client.deleteRange(remove('t/a/', 't/a0'))).header!;
      expect(briefly(await listing(groups, 't/a/1'))).to.deep.equal([
        'delete t/a/1 1 0',
        'update t/a/1 1 3',
        'create t/a/1 1 1',
      ]);
      const { stdout } = await history(groups, 't/', '--prefix');
      expect(stdout).to.match(new RegExp(`^${revision} +delete +- +2 keys with the prefix "t/a/1"$`, 'm'));
      expect(stdout).to.include('0x742f622fff');
      const page = await listing(groups, 't/a/', '--prefix', '--before', `${revision}`, '--limit', '1');
      expect([briefly(page), page.hasMore]).to.deep.equal([['create t/a/10 1 2'], true]);
      expect((await history(groups, 'never')).stdout).to.equal('no changes\n');
      await enableAuth(callAt(groups.endpoints(1)[0]!));
      expect((await history(groups, 't/a/1')).exitCode).to.equal(exitCodes.refused);
    }));

  it('takes times and compacted changes from the archive of two replicas, also without the cluster', async () => {
    const directory = await temporaryDirectory();
    const archive = join(directory.path, 'backups');
    const optionsOf = () => ({ backups: { directory: archive, archive: true } });
    await Groups.with({ groups: 1, replicas: 2, optionsOf }, async (groups) => {
      const client = etcdAt(groups)(1);
      await archivedThrough(archive, 1);
      for (const value of ['1', '22', '333']) await client.put(put('key', value));
      await archivedThrough(archive, 4);
      await client.compact({ revision: 4n, physical: true });
      const live = await listing(groups, 'key');
      expect([briefly(live), live.gaps]).to.deep.equal([
        ['update key 1 3'],
        [{ fromRevision: 2, toRevision: 3 }],
      ]);
      await client.deleteRange(remove('key'));
      const all = await listing(groups, 'key', '--archive', archive);
      expect(all.changes.map(({ revision }) => revision)).to.deep.equal([5, 4, 3, 2]);
      expect(all.changes[3]!.time).to.be.a('string');
      expectDocumented(all, '`history`');
      await groups.stop(1);
      const { stdout, stderr, exitCode } = await history(groups, 'key', '--archive', archive);
      expect(stdout).to.match(/^2 +\d{4}-.* create +1B +"key"$/m);
      expect(stderr).to.include('only the archived changes');
      expect(exitCode).to.equal(exitCodes.noVerdict);
      const named = ['key', '--archive', archive, '--history', /--history (\w+)/.exec(stderr)![1]!];
      expect((await history(groups, ...named)).exitCode).to.equal(exitCodes.done);
    }).finally(() => directory.remove());
  });

  it('fails for a gap among the changes that it lists, and for the archive of another cluster', async () => {
    const directory = await temporaryDirectory();
    const archive = join(directory.path, 'backups');
    let isArchiving = true;
    const optionsOf = (group: number) =>
      isArchiving && group === 1 ? { backups: { directory: archive, archive: true } } : {};
    await Groups.with({ groups: 2, optionsOf }, async (groups) => {
      await archivedThrough(archive, 1);
      await groups.clerk().put('key', 'archived');
      await archivedThrough(archive, 2);
      isArchiving = false;
      await groups.stop(1);
      await groups.start(1);
      const client = etcdAt(groups)(1);
      for (const value of ['lost', 'kept', 'kept', 'kept']) await client.put(put('key', value));
      await client.compact({ revision: 4n, physical: true });
      const exitOf = async (...words: string[]) => (await history(groups, 'key', ...words)).exitCode;
      expect(await exitOf('--archive', archive)).to.equal(exitCodes.noVerdict);
      expect(await exitOf('--archive', archive, '--json')).to.equal(exitCodes.noVerdict);
      expect(await exitOf('--archive', archive, '--limit', '2'), 'after the gap').to.equal(0);
      expect(await exitOf('--archive', archive, '--before', '3'), 'before the gap').to.equal(0);
      expect(await exitOf(), 'the history begins with the compaction').to.equal(0);
      const at = ['--endpoints', groups.endpoints(2).join()];
      expect((await runClient(['history', 'key', '--archive', archive, ...at])).exitCode).to.equal(
        exitCodes.noVerdict,
      );
    }).finally(() => directory.remove());
  });

  it('has one line for many deletions in a row, but not for few, nor across a pause', () => {
    const lines = new HistoryLines(5, (revision) => (revision > 1002 ? 60_000 : 0));
    for (let revision = 2; revision <= 2000; revision += 1)
      lines.add(lineOf({ key: `k/${revision}`, revision, version: Number(revision <= 1000), valueBytes: 0 }));
    expect(
      lines.finish().lines.map(({ revision, keyCount, key }) => `${revision} ${keyCount} ${key}`),
    ).to.deep.equal(['1003 998 k/', '1002 1 k/1002', '1001 1 k/1001', '1000 1 k/1000', '999 1 k/999']);
  });

  it('keeps the deletions in other folders out of the line of a mass deletion', () => {
    const linesOf = (keys: readonly string[]) => {
      const lines = new HistoryLines(50, () => undefined);
      for (const [index, key] of keys.entries())
        lines.add(lineOf({ key, revision: index + 2, version: 0, valueBytes: 0 }));
      return lines
        .finish()
        .lines.reverse()
        .map(({ keyCount, key }) => `${keyCount} ${key}`);
    };
    const other = 'g2/tokens/revoked';
    for (const ends of [[''], ['/target'], ['/a', '/b', '/c']]) {
      const routes = Array.from({ length: 60 }, (_, index) => ends.map((end) => `g2/routes/${index}${end}`));
      const keys = routes.flat();
      const mass = `${keys.length} g2/routes/`;
      expect(linesOf([...keys, other])).to.deep.equal([mass, `1 ${other}`]);
      expect(linesOf([other, 'g2/x', ...keys])).to.deep.equal([`1 ${other}`, '1 g2/x', mass]);
      expect(linesOf(keys.toSpliced(3, 0, other))).to.include(`1 ${other}`);
    }
  });
});
