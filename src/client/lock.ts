import { withDeadline } from '../runtime/abort.js';
import type { Clock } from '../runtime/clock.js';
import { ClerkError } from './errors.js';
import type { Lease } from './lease.js';
import type { CallLimits } from './retry-loop.js';
import type { StoreClient } from './store-client.js';
import type { Bytes, Entry } from './store.js';

export interface LockOptions extends CallLimits {
  /** Time after which the store frees the lock of a process that has ended without releasing it. Default: 10 seconds. */
  readonly ttlSeconds?: number;
  /** Seen by others who ask for the holder. Default: empty. */
  readonly value?: Bytes;
}

const prefixOf = (name: string) => ({ prefix: `${name}/` });

/** A lock that this process has. Clients of etcd that use the same name take turns with it. */
export class Lock {
  constructor(
    private readonly store: StoreClient,
    private readonly lease: Lease,
    private readonly entry: Pick<Entry, 'key' | 'revision'>,
  ) {}

  /**
   * Higher than that of every earlier holder. Send it with each request to a resource that the lock protects, and let the resource
   * refuse lower ones: a process that stood still may not know that it has lost the lock.
   */
  get fence(): number {
    return this.entry.revision;
  }

  /** Aborts when the lock is lost. */
  get lost(): AbortSignal {
    return this.lease.ended;
  }

  /** Replaces the value, unless the lock is lost. Returns whether it was replaced. @throws ClerkError */
  async update(value: Bytes, limits?: CallLimits): Promise<boolean> {
    const { key } = this.entry;
    const put = { put: key, value, leaseId: this.lease.id };
    return (await this.store.transact({ if: [{ key, exists: true }], then: [put] }, limits)).succeeded;
  }

  /** @throws ClerkError */
  release(): Promise<void> {
    return this.lease.end();
  }
}

/** Waits for a lock, in the order in which it was requested. The recipe is that of etcd. @throws ClerkError */
export async function acquireLock(
  store: StoreClient,
  clock: Clock,
  name: string,
  { ttlSeconds = 10, value = '', timeoutMs = Infinity, signal }: LockOptions = {},
): Promise<Lock> {
  const deadlineMs = clock.now() + timeoutMs;
  const limits = { clock, deadlineMs, signal };
  for (;;) {
    const leftMs = Math.max(0, deadlineMs - clock.now());
    const lease = await store.lease(ttlSeconds, { timeoutMs: leftMs, ...(signal && { signal }) });
    const waiting = new AbortController();
    try {
      const turn = async () => {
        const key = `${name}/${BigInt(lease.id).toString(16)}`;
        const put = { put: key, value, leaseId: lease.id };
        const { revision } = await store.transact({ then: [put] });
        const isFirst = await untilFirst(store, name, revision, waiting.signal);
        // After an outage, the key can outlast a lease that this client no longer renews.
        if (isFirst && !lease.ended.aborted) return new Lock(store, lease, { key, revision });
        await lease.end().catch(() => undefined);
        return undefined;
      };
      const lock = await withDeadline(turn(), limits, notAcquired);
      if (lock !== undefined) return lock;
    } catch (error) {
      await lease.end().catch(() => undefined);
      throw error;
    } finally {
      waiting.abort();
    }
  }
}

/**
 * Resolves when no request for the lock is left before the one of a revision. Returns false if that one is gone as well: its lease has
 * ended meanwhile, and another process can have the lock.
 */
async function untilFirst(
  store: StoreClient,
  name: string,
  revision: number,
  signal: AbortSignal,
): Promise<boolean> {
  const query = { keys: prefixOf(name), limit: 0, revision: undefined, keysOnly: true };
  for (;;) {
    const page = await store.query(query, { signal });
    const line = page.entries
      .filter((entry) => entry.createRevision <= revision)
      .sort((one, other) => other.createRevision - one.createRevision);
    const [own, before] = line;
    if (own?.createRevision !== revision) return false;
    if (before === undefined) return true;
    await untilDeleted(store, before.key, page.revision + 1, signal);
  }
}

/** Also resolves if changes of the key may have been missed. */
async function untilDeleted(
  store: StoreClient,
  key: string,
  fromRevision: number,
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const change of await store.watch(key, { fromRevision, signal }))
      if (change.kind === 'delete') return;
  } catch (error) {
    const reason = error instanceof ClerkError ? error.reason : undefined;
    if (reason !== 'REVISION_COMPACTED' && reason !== 'WRONG_CLUSTER') throw error;
  }
}

const notAcquired = (reason: 'aborted' | 'timed-out'): ClerkError =>
  new ClerkError({
    kind: reason,
    message: reason === 'aborted' ? 'the wait for the lock was aborted' : 'timed out waiting for the lock',
    outcome: 'not-executed',
    failures: [],
  });

/** Returns the entry of the process that has a lock; undefined if none has. @throws ClerkError */
export async function holderOf(
  store: StoreClient,
  name: string,
  limits?: CallLimits,
): Promise<Entry | undefined> {
  let first: Entry | undefined;
  for await (const entry of store.list(prefixOf(name), limits))
    if (first === undefined || entry.createRevision < first.createRevision) first = entry;
  return first;
}
