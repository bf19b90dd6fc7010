import { expect } from 'chai';
import { join } from 'node:path';
import { chooseSource, type SourceRequest } from '../../../src/cli/archive/live-history.js';
import { exitCodes } from '../../../src/cli/errors.js';
import { Archive } from '../../../src/backup/archive/archive.js';
import { openSavedFile } from '../../../src/backup/restore/saved-file.js';
import { FakeTerminal, runCommandLine } from '../../cli/fake-terminal.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { restore } from '../../backup/archive/archived-cluster.js';
import { fixturesDirectory, unpack } from './fixture.js';

// See test/backup/archive/incidents.ts for what the fixtures hold.
describe('the archive of an incident', () => {
  let directory: TemporaryDirectory;
  let paths = 0;
  const newPath = () => join(directory.path, `${(paths += 1)}`);
  async function copyOf(fixture: string) {
    const path = newPath();
    await unpack(join(fixturesDirectory, fixture), path);
    return path;
  }
  async function run(...words: string[]) {
    const result = await runCommandLine(['snapshot', 'restore', ...words, '--data-dir', newPath(), '--json']);
    const fields = JSON.parse(result.stdout) as Record<
      'clusterId' | 'digest' | 'file' | 'restore' | 'restoreId',
      string
    > &
      Record<'commands' | 'warnings', string[]> & { revision: number };
    return { ...result, ...fields };
  }

  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(() => directory.remove());

  it('has the write of another group at the revision that a backup names', async () => {
    const archive = await copyOf('release-960a6d5d/archive-shards');
    const counts = [];
    for (const revision of ['2049', '2050', '3074'])
      counts.push((await restore(directory.path, archive, '--at-revision', revision)).field('keys'));
    expect(counts).to.deep.equal(['1', '2', '3']);
  });

  for (const [fixture, ttlSeconds, warning] of [
    [
      'release-960a6d5d/archive-absence',
      86_400,
      /users and roles at revision 3 are uncertain.*TTL of 86400 seconds/s,
    ],
    ['release-0.5.0/archive-absence', 3600, /^$/],
  ] as const)
    it(`keeps authentication and the lease of a revision in an absence (${fixture})`, async () => {
      const { file, stderr } = await run(
        await copyOf(fixture),
        '--at-revision',
        '3',
        '--users',
        'later',
        '--format',
        'etcd',
      );
      const { auth, leases } = await openSavedFile(file);
      expect([auth.isEnabled, leases]).to.deep.equal([true, [{ id: '7', ttlSeconds }]]);
      expect(stderr).to.match(warning);
    });

  describe('with two histories of one cluster id', () => {
    const [lost, later] = ['7f3811be221c1181', 'caec70578cdf660e'];

    it('lists them for a revision that both have, and a flag chooses the parent', async () => {
      const archive = await copyOf('release-960a6d5d/archive-loss');
      const refused = await restore(directory.path, archive, '--at-revision', '4');
      expect(refused.exitCode).to.equal(exitCodes.usage);
      for (const text of [refused.stderr, (await runCommandLine(['backup', 'list', archive])).stdout])
        expect(text).to.include(lost).and.include(later);
      const { file } = await run(
        archive,
        '--at-revision',
        '4',
        '--history',
        lost.slice(0, 4),
        '--format',
        'etcd',
      );
      const restored = await restore(directory.path, file);
      expect(restored.field('keys')).to.equal('3');
      const { stdout } = await restored.use((_, address) =>
        runCommandLine(['status', '--endpoints', address, '--json']),
      );
      expect(stdout).to.match(new RegExp(`"parentHistoryId": ?"${lost}"`));
      expect(
        (await restore(directory.path, archive, '--at-revision', '6')).field('parentHistoryId'),
      ).to.equal(later);
    });

    it('lets an undo read the cluster only for a moment of its own history', async () => {
      const archive = await copyOf('release-960a6d5d/archive-loss');
      const [before, after] = (await (await Archive.open(archive)).spans()).map(({ periods }) => ({
        timeMs: periods.at(-1)!.toMs,
      }));
      const live = { clusterId: 'group-1', names: [later], parentId: '' };
      const compacted = { isKept: () => Promise.resolve(false) };
      const stranger = { ...live, names: ['third'] };
      const cases: [Partial<SourceRequest>, string][] = [
        [{}, 'live'],
        [{ to: after! }, 'live'],
        [{ to: before! }, 'refused'],
        [{ to: before!, history: lost }, lost],
        [{ history: lost }, lost],
        [compacted, later],
        [{ ...compacted, live: { ...stranger, clusterId: 'restored', parentId: lost } }, lost],
        [{ to: after!, live: { ...live, clusterId: '', names: [] } }, 'refused'],
        [{ ...compacted, live: stranger }, 'refused'],
        [{ ...compacted, live: stranger, to: { revision: 6 } }, 'refused'],
      ];
      for (const [given, expected] of cases) {
        const request = {
          to: { revision: 4 },
          archive,
          live,
          present: 6,
          isKept: () => Promise.resolve(true),
          ...given,
        };
        const source = await chooseSource(request, new FakeTerminal()).then(
          (chosen) => (chosen.readsLive ? 'live' : chosen.moment.history.id),
          (error: unknown) => (String(error).includes('--history') ? 'refused' : error),
        );
        expect(source, JSON.stringify(given)).to.equal(expected);
      }
    });
  });

  describe('restored by several commands', () => {
    const member = (archive: string, id: number, ...words: string[]) =>
      run(archive, '--at-revision', '3074', '--id', `${id}`, '--peers', '1=a:1,2=b:1,3=c:1', ...words);

    it('gives one cluster although a command is repeated, and then a new one', async () => {
      const archive = await copyOf('release-960a6d5d/archive-shards');
      const results = [];
      for (const id of [1, 2, 2, 3, 1, 2]) results.push(await member(archive, id));
      const ids = results.map(({ clusterId }) => clusterId);
      expect(ids.map((id) => ids.indexOf(id))).to.deep.equal([0, 0, 0, 0, 4, 4]);
      expect(results.map((result) => result.restore).join()).to.equal('new,joined,joined,joined,new,joined');
      expect(results[4]!.restoreId).not.to.equal(results[0]!.restoreId);
    });

    it('prints commands that work from a copy, and only for that moment and those members', async () => {
      const [archive, copy] = [
        await copyOf('release-960a6d5d/archive-shards'),
        await copyOf('release-960a6d5d/archive-shards'),
      ];
      const abandoned = await member(archive, 1);
      const { commands, clusterId, digest, restoreId } = await member(archive, 1, '--restore-id', 'new');
      expect(clusterId).not.to.equal(abandoned.clusterId);
      expect(commands).to.have.length(2);
      expect(await run(copy, ...commands[1]!.split(' ').slice(4))).to.include({ clusterId, digest });
      for (const other of [
        ['--at-revision', '2050'],
        ['--peers', '1=d:1'],
      ])
        expect((await member(copy, 1, '--restore-id', restoreId, ...other)).exitCode).to.equal(
          exitCodes.usage,
        );
    });

    it('is incomplete until it has all groups, also across a file for etcd', async () => {
      const archive = await copyOf('release-960a6d5d/archive-shards');
      const group = async (number: number) =>
        (await member(archive, 1, '--group', `${number}`, '--peers', `1=a:${number}`)).restoreId;
      const forEtcd = async () => (await run(archive, '--at-revision', '3074', '--format', 'etcd')).restoreId;
      const starts = [
        await group(1),
        await group(1),
        await forEtcd(),
        await forEtcd(),
        await group(2),
        await group(2),
      ];
      expect(starts.map((start) => starts.indexOf(start))).to.deep.equal([0, 0, 2, 3, 0, 5]);
    });
  });
});
