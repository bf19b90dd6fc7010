import { expect } from 'chai';
import { cpSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { AuthService, KVService } from '../../../gen/etcdserverpb/rpc.js';
import { Archive } from '../../../src/backup/archive/archive.js';
import { EtcdDatabase } from '../../../src/etcd-data/database.js';
import { put } from '../../api/etcd/etcd-client.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { Groups } from '../../support/groups.js';
import { hangLimitMs, isExhaustive } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { archivedThrough } from './archived-cluster.js';

type Step = (groups: Groups) => Promise<unknown>;

const nothing: Step = () => Promise.resolve();
const write = async (groups: Groups, key: string, value = 'x') =>
  (await groups.call(KVService.put, put(key, value))).header!.revision;

/** Copies all data directories, archives `lost`, returns to the copies, and runs `instead` before the archiver is back. */
function expectHistories(
  count: number,
  { groupCount = 1, before = nothing, lost = nothing, instead = nothing, afterStart = nothing },
) {
  let directory = '';
  let isArchiving = false;
  const prepare = (parent: string) => Promise.resolve(void (directory = join(parent, 'backups')));
  const optionsOf = (group: number) =>
    group === 1 && isArchiving ? { backups: { directory, archive: true } } : {};
  return Groups.with({ groups: groupCount, prepare, optionsOf }, async (groups) => {
    async function restart(archives: boolean, change?: (data: string) => void) {
      await Promise.all(groups.numbers.map((group) => groups.stop(group)));
      for (const group of groups.numbers) change?.(join(groups.directory, `${group}-1`));
      isArchiving = archives;
      await Promise.all(groups.numbers.map((group) => groups.start(group)));
    }
    if (groupCount > 1) {
      await groups.allow('t/');
      await groups.join(2);
      await groups.move('t/a/', 2);
    }
    await before(groups);
    const shared = await write(groups, 't/a/shared');
    await restart(true, (data) =>
      cpSync(data, `${data}-copy`, { recursive: true, filter: (path) => basename(path) !== 'lock' }),
    );
    await archivedThrough(directory, shared);
    await lost(groups);
    await archivedThrough(directory, shared);
    await restart(false, (data) => {
      rmSync(data, { recursive: true });
      renameSync(`${data}-copy`, data);
    });
    await instead(groups);
    let latest = 0n;
    for (let index = 0; index < 10; index += 1) latest = await write(groups, 't/a/later');
    await restart(true);
    await afterStart(groups);
    await archivedThrough(directory, latest);

    const { stdout } = await runCommandLine([
      'backup',
      'verify',
      directory,
      '--endpoints',
      groups.endpoints(1).join(),
    ]);
    expect(stdout).to.include('equals the cluster');
    const { histories, backups } = await Archive.open(directory);
    expect([histories.length, backups.length]).to.deep.equal([count, count]);
    expect(readdirSync(directory).filter((name) => !/\.(db|revisions)$/.test(name))).to.deep.equal([]);
  });
}

describe('an archive whose cluster has returned to older copies, and has overtaken it', () => {
  // The revisions, the keys and the last write are equal in both histories.
  const writing = (value: string) => async (groups: Groups) => {
    await write(groups, 't/a/key', value);
    await write(groups, 't/a/heartbeat');
  };

  for (const groupCount of [1, 2])
    it(`begins another history if one value differs in group ${groupCount}`, () =>
      expectHistories(2, { groupCount, lost: writing('old'), instead: writing('new') }));

  it('begins another history if only a role differs', () =>
    expectHistories(2, {
      lost: (groups) => groups.call(AuthService.roleAdd, { name: 'old' }),
      instead: (groups) => groups.call(AuthService.roleAdd, { name: 'new' }),
    }));

  it('continues through many writes and a compaction during a slow comparison', async () => {
    const open = EtcdDatabase.open.bind(EtcdDatabase);
    const { stackTraceLimit } = Error;
    let release: (() => void) | undefined;
    Error.stackTraceLimit = 50;
    EtcdDatabase.open = async (...parameters) => {
      if (release === undefined && new Error().stack!.includes('continuityOf'))
        await new Promise<void>((resolve) => (release = resolve));
      return open(...parameters);
    };
    await expectHistories(1, {
      async afterStart(groups) {
        await until('the comparison opens the backup', hangLimitMs, () => release);
        let revision = 0n;
        // The compaction passes more than the archiver holds in memory, and spares the writes that it may not have seen yet.
        for (let count = 0; count < 48; count += 1) revision = await write(groups, 'long', 'v'.repeat(1e6));
        await groups.call(KVService.compact, { revision: revision - 20n, physical: true });
        release!();
        await archivedThrough(join(groups.directory, 'backups'), revision);
      },
    }).finally(() => {
      EtcdDatabase.open = open;
      Error.stackTraceLimit = stackTraceLimit;
    });
  });

  // The long form has more keys than are sorted in memory.
  it('continues if nothing differs', () =>
    expectHistories(1, {
      async before(groups) {
        const clerk = groups.clerk();
        for (let batch = 0; batch < 30; batch += 1) {
          const keys = Array.from({ length: 100 }, (_, index) =>
            `${batch % 20}/${index}`.padEnd(isExhaustive ? 4000 : 0),
          );
          await clerk.transaction({ then: keys.map((key) => ({ put: key, value: `${batch}` })) });
        }
        await clerk.transaction({ then: [{ delete: { prefix: '1/' } }] });
      },
    }));
});
