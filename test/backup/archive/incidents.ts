// Each function leaves an archive in a directory. Run by the release that a fixture is of, they have written the fixtures `release-*/archive-*`.

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { KVService, LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { put } from '../../api/etcd/etcd-client.js';
import { etcdAt, eventually } from '../../api/shards/three-groups.js';
import { Groups } from '../../support/groups.js';
import { callAt, enableAuth, loggedIn } from '../../support/users.js';
import { archivedThrough } from './archived-cluster.js';

/** Group 2 writes `a/1` at the revision after that of a backup, and then `a/2`. Returns the revisions of `b/1`, `a/1` and `a/2`. */
export async function writeAfterShardedBackup(directory: string) {
  const revisions: number[] = [];
  const backups = { directory, archive: true, intervalMs: 2000, keep: 3 };
  const newest = () =>
    readdirSync(directory)
      .filter((name) => name.endsWith('.db'))
      .sort()
      .at(-1);
  await Groups.with({ groups: 2, optionsOf: (group) => (group === 1 ? { backups } : {}) }, async (groups) => {
    const write = async (key: string) =>
      revisions.push(Number((await etcdAt(groups)(1).put(put(key, 'x'))).header!.revision));
    await groups.allow('');
    await groups.join(2);
    await groups.move('a/', 2);
    await groups.move('b/', 1);
    await write('b/1');
    await archivedThrough(directory, revisions[0]!);
    const before = newest();
    await eventually('a backup is saved', () => newest() !== before);
    await write('a/1');
    await write('a/2');
    await archivedThrough(directory, revisions[2]!);
  });
  return revisions;
}

/** While the archiving member is down: `leased` at revision 2, Auth, `secret` at revision 3, the end of the lease, and 8 MB. */
export async function enableAuthDuringAbsence(directory: string, furtherSlots: number) {
  let starts = 0;
  const optionsOf = () => ((starts += 1) % 3 === 1 ? { backups: { directory, archive: true } } : {});
  await Groups.with({ groups: 1, replicas: 3, optionsOf }, async (groups) => {
    const address = groups.endpoints(1)[1]!;
    await archivedThrough(directory, 1);
    await groups.stop(1, groups.replicas(1).slice(0, 1));
    await groups.call(LeaseService.leaseGrant, { ID: 7n, TTL: 3600n }, address);
    await callAt(address)(KVService.put, put('leased', 'x', { lease: 7n }));
    await enableAuth(callAt(address));
    const call = await loggedIn(address, 'root');
    await call(KVService.put, put('secret', 'x'));
    await call(LeaseService.leaseRevoke, { ID: 7n });
    for (let count = 0; count < 8 + furtherSlots; count += 1)
      await call(KVService.put, put('filler', 'x'.repeat(count < 8 ? 1_000_000 : 1)));
    await groups.start(1);
    await archivedThrough(directory, 12 + furtherSlots);
  });
}

/** Puts `a`, `b` and `c`, loses the data directory, and puts `a` five times. `use` gets a time before the loss. */
export const loseDataDirectory = (
  directory: string,
  use?: (groups: Groups, timeMs: number) => Promise<void>,
) =>
  Groups.with({ groups: 1, optionsOf: () => ({ backups: { directory, archive: true } }) }, async (groups) => {
    const call = callAt(groups.endpoints(1)[0]!);
    await archivedThrough(directory, 1);
    for (const key of 'abc') await call(KVService.put, put(key, 'old'));
    const timeMs = await archivedThrough(directory, 4);
    await groups.stop(1);
    rmSync(join(groups.directory, '1-1'), { recursive: true });
    await groups.start(1);
    await eventually(
      'a backup is saved',
      () => readdirSync(directory).filter((name) => name.endsWith('.db')).length === 2,
    );
    for (const value of '12345') await call(KVService.put, put('a', value));
    await archivedThrough(directory, 6);
    await use?.(groups, timeMs);
  });
