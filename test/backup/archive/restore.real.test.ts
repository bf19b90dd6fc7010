import { expect } from 'chai';
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AuthService, KVService } from '../../../gen/etcdserverpb/rpc.js';
import { liveHistory } from '../../../src/cli/archive/live-history.js';
import type { ClientFlags } from '../../../src/cli/client.js';
import { exitCodes } from '../../../src/cli/errors.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { put, remove } from '../../api/etcd/etcd-client.js';
import { etcdAt, eventually } from '../../api/shards/three-groups.js';
import { FakeTerminal, runCommandLine } from '../../cli/fake-terminal.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { Groups } from '../../support/groups.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { callAt } from '../../support/users.js';
import { archivedThrough, contentOf, restore } from './archived-cluster.js';

const iso = (timeMs: number) => new Date(timeMs).toISOString();

describe('an archive of revisions', () => {
  let directory: TemporaryDirectory;
  let archive: string;
  const events: string[] = [];
  const logger = {
    ...silentLogger,
    warn: (event: string) => events.push(event),
    error: (event: string) => events.push(event),
  };
  const archiving = (changes = {}) => ({
    backups: { directory: archive, archive: true, ...changes },
    logger,
  });
  const files = (suffix: string) =>
    readdirSync(archive)
      .filter((name) => name.endsWith(suffix))
      .sort();
  const list = async () => {
    const { stdout, exitCode } = await runCommandLine(['backup', 'list', archive, '--json']);
    return {
      exitCode,
      ...(JSON.parse(stdout) as {
        spans: { fromRevision: number; toRevision: number; periods: object[] }[];
        problems: string[];
      }),
    };
  };

  beforeEach(async () => {
    directory = await temporaryDirectory();
    archive = join(directory.path, 'backups');
    events.length = 0;
  });
  afterEach(() => directory.remove());

  it('restores the keys, leases and roles of a second, each time as another cluster', () =>
    Groups.with({ groups: 1, optionsOf: () => archiving() }, async (groups) => {
      const client = etcdAt(groups)(1);
      await archivedThrough(archive, 1);
      const { ID } = await client.leaseGrant({ TTL: 600n, ID: 0n });
      await client.put(put('leased', 'x', { lease: ID }));
      await callAt(groups.endpoints(1)[0]!)(AuthService.roleAdd, { name: 'kept' });
      const { revision } = (await client.put(put('long', 'x'.repeat(1_400_000)))).header!;
      const [timeMs, content] = [await archivedThrough(archive, revision), await contentOf(client)];
      await client.leaseRevoke({ ID });
      await callAt(groups.endpoints(1)[0]!)(AuthService.roleDelete, { role: 'kept' });
      const last = (await client.deleteRange(remove('\0', '\0'))).header!.revision;
      // The end of a lease is found by the next comparison that begins after it.
      for (let frames = 0; frames < 2; frames += 1) await archivedThrough(archive, last);
      const laterMs = await archivedThrough(archive, last);
      const stateOf = (restored: Awaited<ReturnType<typeof restore>>) =>
        restored.use(async (copy, address) => [
          await contentOf(copy),
          (await copy.leaseLeases({})).leases.length,
          (await callAt(address)(AuthService.roleList, {})).roles,
        ]);

      const first = await restore(directory.path, archive, '--at', iso(timeMs));
      expect(first.stderr).to.include(`restoring revision ${revision}, archived at`);
      expect(await stateOf(first)).to.deep.equal([content, 1, ['kept']]);
      const second = await restore(directory.path, archive, '--at', iso(laterMs));
      expect(await stateOf(second)).to.deep.equal([[], 0, []]);
      expect(second.field('clusterId')).not.to.equal(first.field('clusterId'));

      const member = async (id: number, name: string) => {
        const place = [
          '--data-dir',
          join(directory.path, name),
          '--id',
          `${id}`,
          '--peers',
          '1=a:1,2=b:1',
          '--json',
        ];
        const { stdout } = await runCommandLine([
          'snapshot',
          'restore',
          archive,
          '--at',
          iso(timeMs),
          ...place,
        ]);
        return (JSON.parse(stdout) as { clusterId: string }).clusterId;
      };
      const ids = [await member(1, 'one'), await member(2, 'two'), await member(1, 'again')];
      expect([ids[1] === ids[0], ids[2] === ids[0]]).to.deep.equal([true, false]);

      const forEtcd = join(directory.path, 'for-etcd');
      await runCommandLine([
        'snapshot',
        'restore',
        archive,
        '--at-revision',
        `${revision}`,
        '--format',
        'etcd',
        '--data-dir',
        forEtcd,
      ]);
      expect(await stateOf(await restore(directory.path, join(forEtcd, 'snapshot.db')))).to.deep.equal([
        content,
        1,
        ['kept'],
      ]);

      const refused = await restore(directory.path, archive, '--at', '1d ago');
      const nearest = /the nearest time that works is "(.*)"/.exec(refused.stderr)![1]!;
      expect([
        refused.exitCode,
        (await restore(directory.path, archive, '--at', nearest)).exitCode,
      ]).to.deep.equal([exitCodes.storage, 0]);
    }));

  it('refuses a backup that it continues, and names both choices', () =>
    Groups.with({ groups: 1, optionsOf: () => archiving() }, async (groups) => {
      const client = etcdAt(groups)(1);
      await archivedThrough(archive, 1);
      const file = join(archive, files('.db').at(-1)!);
      expect((await restore(directory.path, file)).exitCode).to.equal(0);

      // A change of the users creates no revision.
      await callAt(groups.endpoints(1)[0]!)(AuthService.roleAdd, { name: 'later' });
      await until('the role counts', hangLimitMs, async () => {
        const { stderr } = await restore(directory.path, file);
        return stderr.includes('later changes of users') || undefined;
      });

      await archivedThrough(archive, (await client.put(put('later', 'x'))).header!.revision);
      const link = join(directory.path, 'link.db');
      const renamed = join(directory.path, 'backups/renamed.db');
      const alone = join(directory.path, 'alone.db');
      symlinkSync(file, link);
      for (const copy of [renamed, alone]) cpSync(file, copy);
      for (const path of [file, link, renamed]) {
        const { exitCode, stderr } = await restore(directory.path, path);
        expect(exitCode, stderr).to.equal(exitCodes.usage);
        expect(stderr).to.include(`${archive} --at latest`).and.include('--ignore-archive');
      }
      expect((await restore(directory.path, archive, '--at', 'latest')).field('keys')).to.equal('1');
      expect((await restore(directory.path, file, '--ignore-archive')).field('keys')).to.equal('0');
      expect((await restore(directory.path, alone)).field('keys')).to.equal('0');

      const etcdutl = (path: string, ...words: string[]) =>
        runCommandLine(['etcdutl', 'snapshot', 'restore', path, '--data-dir', `${alone}.etcd`, ...words]);
      const refused = await etcdutl(file);
      expect(refused.stderr).to.include(`${archive} --at latest --format etcd`);
      expect(refused.exitCode).not.to.equal(0);
      expect((await etcdutl(file, '--ignore-archive')).stderr).to.include('restored 0 keys');

      const whole = join(archive, 'whole.synod');
      await runCommandLine(['snapshot', 'save', whole, '--endpoints', groups.endpoints(1)[0]!]);
      expect((await restore(directory.path, whole)).field('keys')).to.equal('1');
    }));

  it('restores the latest moment, and names it for the other members and for a time after the end', () =>
    Groups.with({ groups: 1, optionsOf: () => archiving() }, async (groups) => {
      const client = etcdAt(groups)(1);
      await archivedThrough(archive, 1);
      const { revision } = (await client.put(put('last', 'x'))).header!;
      await archivedThrough(archive, revision);
      const content = await contentOf(client);
      await groups.stop(1);

      const late = await restore(directory.path, archive, '--at', '2999-01-01 00:00');
      expect(late.exitCode).to.equal(exitCodes.storage);
      expect(late.stderr).to.include(`it ends at revision ${revision}, which --at latest restores`);
      const misspelled = await restore(directory.path, archive, '--at', 'lastest');
      expect(misspelled.stderr).to.include('"10m ago", or latest');
      const latest = await restore(directory.path, archive, '--at', 'Latest');
      expect(await latest.use((copy) => contentOf(copy))).to.deep.equal(content);

      const place = ['--data-dir', join(directory.path, 'one'), '--id', '1', '--peers', '1=a:1,2=b:1'];
      const { stderr } = await runCommandLine(['snapshot', 'restore', archive, '--at', 'latest', ...place]);
      expect(stderr).to.match(/^ {2}synod snapshot restore \S+ --at '\d{4}-.* --id 2 /m);
    }));

  it('refuses the latest moment if a gap can hide it, also if no revision follows it', () =>
    Groups.with({ groups: 1, optionsOf: () => archiving() }, async (groups) => {
      await archivedThrough(archive, 1);
      for (let starts = 0; starts < 2; starts += 1) {
        const count = files('.revisions').length;
        await groups.stop(1);
        await groups.start(1);
        await until('a file is begun', hangLimitMs, () => files('.revisions').length > count || undefined);
      }
      await groups.stop(1);
      rmSync(join(archive, files('.revisions').sort().at(-2)!));
      const { exitCode, stderr } = await restore(directory.path, archive, '--at', 'latest');
      expect(exitCode).to.equal(exitCodes.storage);
      expect(stderr).to.match(/may lack its latest moment: .* files before it are damaged or missing/);

      for (const year of [2001, 2002, 2003, 2004])
        writeFileSync(
          join(archive, `synod-other-2-${year}-01-01T000000.000Z.revisions`),
          'damaged'.repeat(10),
        );
      for (const replica of [3, 4, 5])
        writeFileSync(join(archive, `synod-other-${replica}-2001-01-01T000000.000Z.db`), 'damaged');
      const crowded = await restore(join(directory.path, 'again'), archive, '--at', 'latest');
      expect(crowded.stderr, 'the files of another cluster do not count').to.equal(stderr);
    }));

  it('does not take the end of the archive for the latest moment if a backup is newer', () => {
    let isArchiving = true;
    const optionsOf = () => archiving({ intervalMs: 1000, archive: isArchiving });
    return Groups.with({ groups: 1, optionsOf }, async (groups) => {
      await archivedThrough(archive, 1);
      await groups.stop(1);
      isArchiving = false;
      await groups.start(1);
      await etcdAt(groups)(1).put(put('not archived', 'x'));
      // The next backup can have begun before the write.
      const count = files('.db').length + 2;
      await until('a backup has the write', hangLimitMs, () => files('.db').length >= count || undefined);
      await groups.stop(1);
      writeFileSync(join(archive, 'synod-other-2-2001-01-01T000000.000Z.revisions'), 'damaged'.repeat(10));
      const { exitCode, stderr } = await restore(directory.path, archive, '--at', 'latest');
      expect(exitCode).to.equal(exitCodes.usage);
      expect(stderr).to.match(/the latest state is in the backup \S+\.db, .*; restore that file/);
    });
  });

  it('says that the printed start command lacks the usual settings', () =>
    Groups.with({ groups: 1, optionsOf: () => archiving() }, async () => {
      await archivedThrough(archive, 1);
      const { stderr } = await restore(directory.path, archive, '--at-revision', '1');
      expect(stderr).to.match(/keep all its other settings, such as those of TLS.*\n {2}\S*synod serve /);
    }));

  it('goes on after a restart, and names the last moment before a damaged or missing file', () =>
    Groups.with({ groups: 1, optionsOf: () => archiving() }, async (groups) => {
      const revisions = [];
      await archivedThrough(archive, 1);
      for (const key of ['first', 'second', 'third']) {
        revisions.push(Number((await etcdAt(groups)(1).put(put(key, 'x'.repeat(1000)))).header!.revision));
        await archivedThrough(archive, revisions.at(-1)!);
        await groups.stop(1);
        if (key !== 'third') await groups.start(1);
      }
      expect([(await list()).spans.length, files('.db').length]).to.deep.equal([1, 1]);
      const path = join(
        archive,
        files('.revisions').find((name) => readFileSync(join(archive, name)).includes('second'))!,
      );
      const intact = readFileSync(path);
      const flipped = (offset: number) =>
        Buffer.from(intact.map((byte, index) => byte ^ Number(index === offset)));
      const damages = [
        () => writeFileSync(path, flipped(intact.indexOf('second'))),
        () => writeFileSync(path, flipped(2)),
        () => writeFileSync(path, intact.subarray(0, intact.indexOf('second'))),
        () => rmSync(path),
      ];
      for (const damage of damages) {
        damage();
        const { exitCode, stderr } = await restore(
          directory.path,
          archive,
          '--at-revision',
          `${revisions[2]!}`,
        );
        expect([exitCode, (await list()).exitCode]).to.deep.equal([exitCodes.storage, exitCodes.storage]);
        expect(stderr).to.match(
          new RegExp(`(damaged|missing).*the nearest revision that works is ${revisions[0]!}\n`),
        );
      }
    }));

  it('shows the latest restorable moment in the status', () =>
    Groups.with({ groups: 1, optionsOf: () => archiving() }, async (groups) => {
      const { revision } = (await etcdAt(groups)(1).put(put('key', ''))).header!;
      const line = new RegExp(`^Restorable through .*, revision ${revision} \\(replica 1\\)`, 'm');
      await eventually('the status has the revision', async () =>
        line.test((await runCommandLine(['status', '--endpoints', groups.endpoints(1)[0]!])).stdout),
      );
    }));

  it('begins another history after the data directory was replaced by an older copy', () =>
    Groups.with({ groups: 1, optionsOf: () => archiving() }, async (groups) => {
      const endpoint = groups.endpoints(1)[0]!;
      const write = (key: string) => callAt(endpoint)(KVService.put, put(key, 'x'));
      const data = join(groups.directory, '1-1');
      const copy = join(directory.path, 'copy');
      await write('shared');
      await groups.stop(1);
      cpSync(data, copy, { recursive: true, filter: (path) => path !== join(data, 'lock') });
      await groups.start(1);
      await archivedThrough(archive, 2);
      for (const key of ['lost/1', 'lost/2']) await write(key);
      const lostMs = await archivedThrough(archive, 4);
      await groups.stop(1);
      rmSync(data, { recursive: true });
      renameSync(copy, data);
      await groups.start(1);
      await eventually('a new chain has begun', async () => (await list()).spans.length === 2);
      await write('new');
      await eventually('it has the write', async () =>
        (await list()).spans.every(({ toRevision }) => toRevision >= 3),
      );
      const run = (...words: string[]) => runCommandLine([...words, '--endpoints', endpoint]);
      expect((await run('backup', 'verify', archive)).stdout).to.include('equals the cluster');
      expect((await restore(directory.path, archive, '--at-revision', '3')).exitCode).to.equal(
        exitCodes.usage,
      );
      await write('newer');
      const words = ['undo', 'lost/', '--to', iso(lostMs), '--archive', archive, '--yes'];
      const { stderr } = await run(...words);
      const { stdout } = await run(...words, '--history', /--history (\w+)/.exec(stderr)![1]!);
      expect(stdout).to.include('2 keys restored');
    }));

  it('reports a gap, and begins a new chain with a backup', () => {
    let isOn = true;
    return Groups.with({ groups: 1, optionsOf: () => (isOn ? archiving() : {}) }, async (groups) => {
      const restart = async (archives: boolean) => {
        isOn = archives;
        await groups.stop(1);
        await groups.start(1);
      };
      await archivedThrough(archive, 1);
      await restart(false);
      const client = etcdAt(groups)(1);
      for (const value of ['1', '2']) await client.put(put('key', value));
      const { revision } = (await client.put(put('key', 'last'))).header!;
      await client.compact({ revision, physical: true });
      await restart(true);
      await archivedThrough(archive, revision);
      expect((await list()).spans.map(({ fromRevision }) => fromRevision)).to.deep.equal([
        0,
        Number(revision),
      ]);
      expect(events).to.include('archive-gap');
      await client.compact({
        revision: (await client.put(put('key', 'later'))).header!.revision,
        physical: true,
      });
      const undo = (to: bigint) =>
        runCommandLine([
          'undo',
          '--exact',
          'key',
          '--to',
          `${to}`,
          '--archive',
          archive,
          '--endpoints',
          groups.endpoints(1).join(),
        ]);
      const refusal = await undo(1n);
      expect([refusal.exitCode, refusal.stderr.includes('before a gap')]).to.deep.equal([3, true]);
      expect(await undo(revision)).to.include({ exitCode: 0, stderr: '' });
    });
  });

  it('catches up after its directory was unusable, and keeps only the revisions after its oldest backup', () =>
    Groups.with({ groups: 1, optionsOf: () => archiving({ intervalMs: 700, keep: 2 }) }, async (groups) => {
      const client = etcdAt(groups)(1);
      await archivedThrough(archive, 1);
      const earlier = files('.db');
      renameSync(archive, `${archive}-away`);
      writeFileSync(archive, '');
      await eventually('the failure is logged', () => events.includes('backup-failed'));
      // More than may wait for the disk.
      for (let count = 0; count < 24; count += 1) await client.put(put('key', `${count}`.padEnd(1_000_000)));
      const [{ revision }, content] = [(await client.put(put('last', ''))).header!, await contentOf(client)];
      rmSync(archive);
      renameSync(`${archive}-away`, archive);
      await archivedThrough(archive, revision);
      await eventually('the earlier backups are deleted', () => files('.db')[0]! > earlier.at(-1)!);
      await groups.stop(1);
      expect(files('.revisions')[0]).to.equal(files('.db')[0]!.replace('.db', '.revisions'));
      expect(await list()).to.deep.include({ problems: [] });
      const restored = await restore(directory.path, archive, '--at-revision', `${revision}`);
      expect(await restored.use((copy) => contentOf(copy))).to.deep.equal(content);
    }));

  it('has the revisions of all groups, also across a move', () =>
    Groups.with({ groups: 2, optionsOf: () => archiving() }, async (groups) => {
      // Until it joins, group 2 archives its own history in the same directory.
      await archivedThrough(archive, 1, groups.replicas(1)[0]!.status().clusterId);
      await groups.allow('');
      await groups.join(2);
      const [client, revisions] = [etcdAt(groups)(2), new Array<number>()];
      for (const group of [2, 1, 2]) {
        await groups.move('a/', group);
        for (const key of ['a/1', 'b/1', `a/${revisions.length}`])
          revisions.push(Number((await client.put(put(key, `${group}`))).header!.revision));
      }
      // The deletion is so large that it arrives in pages.
      for (let count = 0; count < 12; count += 1)
        await client.put(put(`a/long/${count}`.padEnd(100_000), ''));
      revisions.push(Number((await client.deleteRange(remove('a/long/', 'a/long0'))).header!.revision));
      revisions.push(Number((await client.put(put('a/last', ''))).header!.revision));
      await archivedThrough(archive, Math.max(...revisions));
      const flags = { endpoints: groups.endpoints(2), timeout: hangLimitMs } as unknown as ClientFlags;
      const { names } = await liveHistory(flags, new FakeTerminal());
      expect(names).to.include(groups.replicas(1)[0]!.status().historyId);
      for (const revision of revisions.filter((_, index) => index % 2 === 0)) {
        const restored = await restore(directory.path, archive, '--at-revision', `${revision}`);
        expect(await restored.use((copy) => contentOf(copy)), `${revision}`).to.deep.equal(
          await contentOf(client, revision),
        );
      }
    }));
});
