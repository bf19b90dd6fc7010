import { expect } from 'chai';
import type { Lock, Namespace } from '../../src/client/index.js';
import { chainHash } from '../../src/state/texts/fnv.js';

export interface ClerkWrite {
  /** Returns the call that loses a response. It checks its own result. The key has the value "0". */
  readonly prepare: (clerk: Namespace, key: string) => Promise<() => Promise<unknown>>;
  /** The value of the key after one execution; null if it is deleted. Absent if the key stays unchanged. */
  readonly after?: string | null;
  /** The change of the number of leases. */
  readonly leases?: number;
}

const ttlSeconds = 3000;

const ofKey = (
  after: string | null,
  result: unknown,
  call: (clerk: Namespace, key: string) => Promise<unknown>,
): ClerkWrite => ({
  after,
  prepare: (clerk, key) => Promise.resolve(async () => expect(await call(clerk, key)).to.deep.equal(result)),
});

const ofGrant = (call: (clerk: Namespace) => Promise<string>): ClerkWrite => ({
  leases: 1,
  prepare: (clerk) =>
    Promise.resolve(async () =>
      expect(await clerk.leases.find(await call(clerk))).to.include({ ttlSeconds }),
    ),
});

const ofLock = (call: (clerk: Namespace, name: string) => Promise<Lock | undefined>): ClerkWrite => ({
  leases: 1,
  prepare: (clerk, name) =>
    Promise.resolve(async () => {
      const lock = await call(clerk, name);
      expect(await clerk.holder(name)).to.include({ createRevision: lock!.fence, version: 1 });
    }),
});

const ofEnd = <Held>(
  take: (clerk: Namespace, key: string) => Promise<Held>,
  end: (held: Held, clerk: Namespace) => Promise<void>,
): ClerkWrite => ({
  leases: -1,
  prepare: async (clerk, key) => {
    const held = await take(clerk, key);
    return () => end(held, clerk);
  },
});

/** Unlike `leases.grant`, it also succeeds if an earlier step has ended the session, so a preparation can rely on it. */
const lease = (clerk: Namespace) => clerk.lease(ttlSeconds);
const lock = (clerk: Namespace, name: string) => clerk.lock(name, { ttlSeconds });

/** By the name of the method, which words for a variant can follow. */
export const clerkWrites: Record<string, ClerkWrite> = {
  put: ofKey('text', undefined, (clerk, key) => clerk.put(key, 'text')),
  'put of bytes': ofKey('bytes', undefined, (clerk, key) => clerk.put(key, Buffer.from('bytes'))),
  'put with a lease': {
    after: 'leased',
    prepare: async (clerk, key) => {
      const leaseId = (await lease(clerk)).id;
      return () => clerk.put(key, 'leased', { leaseId });
    },
  },
  append: ofKey('0x', undefined, (clerk, key) => clerk.append(key, 'x')),
  putHash: ofKey(chainHash('0', 'x'), '0', (clerk, key) => clerk.putHash(key, 'x')),
  delete: ofKey(null, 1, (clerk, key) => clerk.delete(key)),
  'delete of an empty range': {
    prepare: (clerk, key) =>
      Promise.resolve(async () => expect(await clerk.delete({ from: key, to: key })).to.equal(0)),
  },
  'delete in a namespace': ofKey(null, 1, (clerk, key) =>
    clerk.namespace(key).delete({ from: '', to: '\0' }),
  ),
  update: ofKey(
    '1',
    '1',
    async (clerk, key) => (await clerk.update(key, (entry) => `${Number(entry!.value) + 1}`))!.value,
  ),
  compareAndSet: ofKey('set', true, (clerk, key) => clerk.compareAndSet(key, '0', 'set')),
  'compareAndSet that deletes': ofKey(null, true, (clerk, key) => clerk.compareAndSet(key, '0', undefined)),
  transaction: ofKey('new', [['0'], undefined, ['new']], async (clerk, key) => {
    const { results } = await clerk.transaction({
      then: [{ get: key }, { put: key, value: 'new' }, { get: key }],
    });
    return results.map((result) => (typeof result === 'object' ? result.map(({ value }) => value) : result));
  }),
  lease: ofGrant(async (clerk) => (await lease(clerk)).id),
  'leases.grant': ofGrant((clerk) => clerk.leases.grant(ttlSeconds)),
  'leases.revoke': ofEnd(lease, ({ id }, clerk) => clerk.leases.revoke(id)),
  'Lease.end': ofEnd(lease, (held) => held.end()),
  lock: ofLock(lock),
  tryLock: ofLock((clerk, name) => clerk.tryLock(name, { ttlSeconds })),
  elect: ofLock((clerk, name) => clerk.elect(name, 'me', { ttlSeconds })),
  'Lock.release': ofEnd(lock, (held) => held.release()),
  'Lock.update': {
    prepare: async (clerk, name) => {
      const held = await lock(clerk, name);
      return async () => {
        expect(await held.update('new')).to.equal(true);
        expect(await clerk.holder(name)).to.include({ value: 'new', version: 2 });
      };
    },
  },
};

/** These change nothing, or do no harm if they run twice. */
export const otherMembers = [
  ...[
    'get',
    'find',
    'entry',
    'count',
    'list',
    'watch',
    'mirror',
    'holder',
    'observe',
    'namespace',
    'close',
    'retryLoop',
  ],
  ...[
    'leases',
    'leases.find',
    'leases.list',
    'leases.renew',
    'Lease.ended',
    'Lease.remainingMs',
    'Lock.remainingMs',
    'Lock.fence',
    'Lock.lost',
  ],
];
