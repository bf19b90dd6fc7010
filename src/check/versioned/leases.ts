import type { StoreConnection } from '../../client/store/requests.js';
import type { Clock } from '../../runtime/clock.js';
import { revisionOf, type WatchRecord } from './history.js';
import { StoreViolation } from './violation.js';

interface LeaseRecord {
  readonly ttlMs: number;
  /** When the last renewal was sent that a replica has confirmed. */
  renewedAt: number;
  /** When the lease was first asked to end. */
  revokedAt: number;
}

/** A lock that a client has received. */
export interface AcquiredLock {
  readonly client: string;
  readonly calledAt: number;
  readonly at: number;
  readonly fence: number;
}

/** How far the clocks of the replicas may differ from the time of the records. */
export interface ClockErrors {
  /** 0.1: a clock is up to 10 % fast. */
  readonly drift: number;
  /** How far clocks have jumped forward, together. */
  readonly jumpsMs: number;
}

/** The time of one cluster. A restored backup ends it: locks from before are void, and fencing numbers return to those of the backup. */
export interface ClusterPeriod {
  readonly beginMs: number;
  readonly endMs: number;
}

/** The last part of a key is the lease to which it belongs, as in the keys of locks. */
const leaseOf = (key: string): string => BigInt(`0x${key.slice(key.lastIndexOf('/') + 1)}`).toString();

interface KeyLife {
  readonly key: string;
  readonly revision: number;
  deletedAt: number;
}

/** Records leases and locks, and compares them with the keys that depend on them. */
export class LeaseRecorder {
  readonly #leases = new Map<string, LeaseRecord>();
  readonly #locks: AcquiredLock[] = [];
  /** When each grant was first sent, by request id. A copy is answered like the first one. */
  readonly #requestedAt = new Map<string, number>();
  readonly #clock: Pick<Clock, 'now'>;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  acquired(lock: Omit<AcquiredLock, 'at'>): void {
    this.#locks.push({ ...lock, at: this.#clock.now() });
  }

  /** Returns the same connection, whose leases are recorded. */
  observe(store: StoreConnection): StoreConnection {
    const now = () => this.#clock.now();
    return {
      ...store,
      grantLease: async (ttlSeconds, options) => {
        const { requestId = '' } = options;
        const renewedAt = this.#requestedAt.get(requestId) ?? now();
        this.#requestedAt.set(requestId, renewedAt);
        const id = await store.grantLease(ttlSeconds, options);
        this.#leases.set(id, { ttlMs: 1000 * ttlSeconds, renewedAt, revokedAt: Infinity });
        return id;
      },
      renewLease: async (id, options) => {
        const sentAt = now();
        const ttlSeconds = await store.renewLease(id, options);
        const lease = this.#leases.get(id);
        if (lease !== undefined) lease.renewedAt = Math.max(lease.renewedAt, sentAt);
        return ttlSeconds;
      },
      revokeLease: (id, options) => {
        const lease = this.#leases.get(id);
        if (lease !== undefined) lease.revokedAt = Math.min(lease.revokedAt, now());
        return store.revokeLease(id, options);
      },
    };
  }

  /** @param changes of all keys with leases, in one cluster */
  check(
    changes: WatchRecord['changes'],
    clocks: ClockErrors,
    { beginMs, endMs }: ClusterPeriod,
  ): StoreViolation | undefined {
    const lives: KeyLife[] = [];
    for (const { at, change } of changes) {
      if (change.kind === 'put') {
        const { key } = change.entry;
        lives.push({ key, revision: revisionOf(change), deletedAt: Infinity });
        continue;
      }
      const early = this.#earlyEnd(change.key, at, clocks);
      if (early !== undefined) return early;
      const life = lives.findLast(({ key }) => key === change.key);
      if (life !== undefined) life.deletedAt = at;
    }
    const locks = this.#locks.filter(({ calledAt, at }) => calledAt >= beginMs && at < endMs);
    return checkLocks(locks, lives);
  }

  #earlyEnd(key: string, at: number, { drift, jumpsMs }: ClockErrors): StoreViolation | undefined {
    const lease = this.#leases.get(leaseOf(key));
    if (lease === undefined || lease.revokedAt <= at) return undefined;
    const earliest = lease.renewedAt + lease.ttlMs / (1 + drift) - jumpsMs;
    if (at >= earliest) return undefined;
    return new StoreViolation(
      'a lease does not end early',
      `${key} was deleted at ${at}; its lease of ${lease.ttlMs} ms was renewed at ${lease.renewedAt}`,
    );
  }
}

/** A client that receives a lock was the first in line at some moment before, with a key that still existed. */
function checkLocks(locks: readonly AcquiredLock[], lives: readonly KeyLife[]): StoreViolation | undefined {
  const refuse = (message: string) => new StoreViolation('a lock has one holder', message);
  for (const { client, at, calledAt, fence } of locks) {
    const own = lives.find(({ revision }) => revision === fence);
    if (own === undefined) return refuse(`${client} received lock ${fence}, for which there was no key`);
    const name = own.key.slice(0, own.key.lastIndexOf('/'));
    const earlier = lives.filter(({ key, revision }) => revision < fence && key.startsWith(`${name}/`));
    const freeAt = Math.max(0, ...earlier.map(({ deletedAt }) => deletedAt));
    if (freeAt > at)
      return refuse(`${client} received lock ${fence} at ${at}; the previous holder held it until ${freeAt}`);
    if (freeAt > own.deletedAt)
      return refuse(`${client} received lock ${fence}, but its lease had expired at ${own.deletedAt}`);
    const later = locks.find((lock) => lock.at < calledAt && lock.fence > fence);
    if (later !== undefined)
      return refuse(`${client} received lock ${fence} after ${later.client} had received ${later.fence}`);
  }
  return undefined;
}
