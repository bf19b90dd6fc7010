import { createHash } from 'node:crypto';
import { AuthService, KVService, LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { describeError, put, puts, range, remove, txn } from '../../api/etcd/etcd-client.js';
import { callAt, enableAuth, loggedIn } from '../../support/users.js';

/** Writes 40 revisions and several megabytes, with leases, deletions and a compaction, and enables authentication. */
export async function fill(address: string): Promise<void> {
  const call = callAt(address);
  for (const ID of [1n, -2n, 2n ** 62n]) await call(LeaseService.leaseGrant, { ID, TTL: 9000n });
  for (let round = 0; round < 13; round += 1) {
    const many = Array.from({ length: 100 }, (_, index) =>
      puts(`k${round % 5}/${index}`, `${round}`.repeat(10 * index)),
    );
    await call(KVService.txn, txn([], many));
    await call(KVService.deleteRange, remove(`k${round % 5}/3`, `k${round % 5}/5`));
    await call(
      KVService.put,
      put(`\xff\0${round % 3}`, 'v'.repeat(30_000 * round), { lease: round % 2 ? 1n : -2n }),
    );
  }
  await call(KVService.compact, { revision: 20n, physical: true });
  await enableAuth(call);
}

/** What clients can read: keys at several revisions, leases, users and roles. */
export async function contentOf(address: string) {
  const call = await loggedIn(address, 'root');
  const keysAt = (revision: bigint) =>
    call(KVService.range, range('\0', '\0', { revision })).then(({ header, kvs }) => {
      const hash = createHash('sha256');
      for (const kv of kvs)
        hash
          .update(kv.key)
          .update(kv.value)
          .update([kv.createRevision, kv.modRevision, kv.version, kv.lease].join());
      return `${header?.revision} ${kvs.length} ${hash.digest('hex')}`;
    }, describeError);
  const leases = (await call(LeaseService.leaseLeases, {})).leases.map(async ({ ID }) => {
    const { grantedTTL, keys } = await call(LeaseService.leaseTimeToLive, { ID, keys: true });
    return [ID, grantedTTL, ...keys.map((key) => key.toString('hex')).sort()].join();
  });
  return {
    keys: await Promise.all([0n, 19n, 20n, 21n, 33n].map(keysAt)),
    leases: (await Promise.all(leases)).sort(),
    users: (await call(AuthService.userList, {})).users,
    permissions: (await (await loggedIn(address, 'shop'))(AuthService.roleGet, { role: 'shop' })).perm,
  };
}
