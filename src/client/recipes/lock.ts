import { withDeadline } from '../../runtime/abort.js';
import type { Clock } from '../../runtime/clock.js';
import * as check from '../arguments.js';
import { ClerkError } from '../errors.js';
import { isLeaseNotFound, type Lease } from './lease.js';
import type { CallLimits } from '../calls/retry-loop.js';
import { wasNotRepeated, type StoreClient } from '../store/client.js';
import type { Bytes, Entry, Query, StorePosition } from '../store/requests.js';
import { isHistoryLost } from '../watches/watched-cluster.js';

export interface LockOptions extends CallLimits {
  /** Time after which the store frees the lock of a process that has ended without releasing it. Default: 10 seconds. */
  readonly ttlSeconds?: number;
  /** Seen by others who ask for the holder. Default: empty. */
  readonly value?: Bytes;
}

/** Every key below the name of a lock counts as a request for it. */
export const requestsOf = (name: string) => ({ prefix: `${name}/` });

const lineThrough = (name: string, createdThrough: number): Omit<Query, 'limit'> => ({
  keys: requestsOf(name),
  createdThrough,
  revision: undefined,
  keysOnly: true,
});

const holderSearchMs = 250;
/** Most locks are released within this time, and then cost no watch. */
const watchDelayMs = 100;
const watchRetryMs = 1000;
/** How long a contender waits beyond its limits for the removal of its request. */
const withdrawalMs = 2000;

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

  /** Aborts when the lock is released or lost: its lease has ended, or its key was deleted. */
  get lost(): AbortSignal {
    return this.lease.ended;
  }

  /** The time until `lost` aborts, unless the lock is renewed or deleted meanwhile. */
  get remainingMs(): number {
    return this.lease.remainingMs;
  }

  /** Replaces the value, unless the lock is lost. Returns whether it was replaced. @throws ClerkError */
  async update(value: Bytes, limits?: CallLimits): Promise<boolean> {
    check.bytes(value, 'value');
    check.limits(limits, 'limits');
    const { key } = this.entry;
    const put = { put: key, value, leaseId: this.lease.id };
    return (await this.store.transact({ if: [{ key, exists: true }], then: [put] }, limits)).succeeded;
  }

  /** @throws ClerkError */
  release(): Promise<void> {
    return this.lease.end();
  }

  /** Releases the lock, unless it is released or lost already. @throws ClerkError */
  [Symbol.asyncDispose](): Promise<void> {
    return this.lease[Symbol.asyncDispose]();
  }
}

/** The key with which a process stands in line for a lock. */
type Request = Pick<Entry, 'key' | 'revision'>;

/** Waits for a lock, in the order in which it was requested. The recipe is that of etcd. @throws ClerkError */
export async function acquireLock(
  store: StoreClient,
  clock: Clock,
  name: string,
  options: LockOptions = {},
): Promise<Lock> {
  const contender = new Contender(store, clock, name, options, 'waits');
  for (;;) {
    const lock = await contender.request();
    if (lock !== undefined) return lock;
  }
}

/** Returns undefined if another process has the lock or has requested it before. @throws ClerkError */
export async function tryLock(
  store: StoreClient,
  name: string,
  options: LockOptions = {},
): Promise<Lock | undefined> {
  const timeoutMs = options.timeoutMs ?? store.options.timeoutMs;
  const contender = new Contender(store, store.options.clock, name, { ...options, timeoutMs }, 'gives-up');
  for (;;) {
    const lock = await contender.request();
    if (lock !== undefined || contender.predecessor !== undefined) return lock;
  }
}

class Contender {
  /** The request before the contender's own when the line was last read. */
  predecessor: Entry | undefined;
  /** The key that has the lock, if it is known. */
  #holder: string | undefined;
  readonly #deadlineMs: number;

  constructor(
    private readonly store: StoreClient,
    private readonly clock: Clock,
    private readonly name: string,
    private readonly options: LockOptions,
    private readonly ifTaken: 'waits' | 'gives-up',
  ) {
    this.#deadlineMs = clock.now() + (options.timeoutMs ?? Infinity);
  }

  /** Stands in line once, with a new lease. Returns undefined if the request was lost or given up. */
  async request(): Promise<Lock | undefined> {
    const { store, clock } = this;
    const { ttlSeconds = 10, signal } = this.options;
    const deadlineMs = this.#deadlineMs;
    const timeoutMs = Math.max(0, deadlineMs - clock.now());
    const lease = await store.lease(ttlSeconds, { timeoutMs, ...(signal && { signal }) });
    const waiting = new AbortController();
    let lock: Lock | undefined;
    try {
      const turn = this.#turn(lease, waiting.signal);
      lock = await withDeadline(turn, { clock, deadlineMs, signal }, (kind) => this.#notAcquired(kind));
      return lock;
    } catch (error) {
      const hasTimedOut = error instanceof ClerkError && error.kind === 'timed-out';
      if (!hasTimedOut || this.predecessor === undefined) throw error;
      this.#holder ??= await this.#findHolder(this.predecessor);
      throw this.#notAcquired('timed-out');
    } finally {
      waiting.abort();
      if (lock === undefined) await this.#withdraw(lease);
    }
  }

  /** Only an error message needs the holder, so a failure is ignored. */
  async #findHolder({ createRevision }: Entry): Promise<string | undefined> {
    const query = { ...lineThrough(this.name, createRevision), limit: 1 };
    const page = await this.store.query(query, { timeoutMs: holderSearchMs }).catch(() => undefined);
    return page?.entries[0]?.key;
  }

  /** A revocation that takes too long continues in the background. If it fails, the lease expires. */
  async #withdraw(lease: Lease): Promise<void> {
    const { clock } = this;
    const ending = lease.end();
    const wait = (deadlineMs: number, signal?: AbortSignal) =>
      withDeadline(ending, { clock, deadlineMs, signal }, (kind) => this.#notAcquired(kind));
    await wait(this.#deadlineMs, this.options.signal)
      .catch(() => wait(clock.now() + withdrawalMs))
      .catch(() => undefined);
  }

  async #turn(lease: Lease, signal: AbortSignal): Promise<Lock | undefined> {
    const request = await this.#enqueue(lease);
    if (request === undefined) return undefined;
    const isFirst = await this.#untilFirst(request, signal);
    // After an outage, the key can outlast a lease that this client no longer renews.
    const isHeld = isFirst && !lease.ended.aborted;
    if (!isHeld) return undefined;
    void endLeaseWithKey(this.store, lease, request);
    return new Lock(this.store, lease, request);
  }

  /** Returns undefined if the lease has expired, or the outcome is unknown. The end of the lease then removes the key, or prevents it. */
  async #enqueue(lease: Lease): Promise<Request | undefined> {
    const key = `${this.name}/${BigInt(lease.id).toString(16)}`;
    const put = { put: key, value: this.options.value ?? '', leaseId: lease.id };
    try {
      const { revision } = await this.store.transact({ then: [put] });
      return { key, revision };
    } catch (error) {
      if (wasNotRepeated(error) || isLeaseNotFound(error)) return undefined;
      throw error;
    }
  }

  /**
   * Resolves when no earlier request is left. Returns false if the contender gives up, or if its own request is gone as well: its lease
   * has ended meanwhile, and another process can have the lock.
   */
  async #untilFirst({ key, revision }: Request, signal: AbortSignal): Promise<boolean> {
    const query = { ...lineThrough(this.name, revision), reverse: true, limit: 2 };
    for (;;) {
      // Only the limits of the lock end the wait, however long the cluster is unavailable.
      const page = await this.store.query(query, { signal, timeoutMs: Infinity });
      const [own, before] = page.entries;
      if (own?.key !== key || own.createRevision !== revision) return false;
      this.predecessor = before;
      this.#holder = page.hasMore ? undefined : before?.key;
      if (before === undefined || this.ifTaken === 'gives-up') return before === undefined;
      await untilDeleted(this.store, before.key, page, signal);
    }
  }

  #notAcquired(kind: 'aborted' | 'timed-out'): ClerkError {
    const message =
      kind === 'aborted'
        ? 'the wait for the lock was aborted'
        : `timed out waiting for the lock${this.#obstacle()}`;
    return new ClerkError({ kind, message, outcome: 'not-executed', failures: [] });
  }

  #obstacle(): string {
    if (this.#holder === undefined) return '';
    const { prefix } = requestsOf(this.name);
    const isRequest = /^[\da-f]+$/.test(this.#holder.slice(prefix.length));
    const advice = isRequest ? '' : `; every key below ${JSON.stringify(prefix)} counts as a request for it`;
    return `, which the key ${JSON.stringify(this.#holder)} holds${advice}`;
  }
}

/** Ends the lease of a held lock when its key is gone, because the next process in line then has the lock. */
async function endLeaseWithKey(store: StoreClient, lease: Lease, { key, revision }: Request): Promise<void> {
  const { ended } = lease;
  const { clock } = store.options;
  await clock.sleep(watchDelayMs, ended);
  while (!ended.aborted) {
    try {
      const page = await store.position(key, ended);
      const isPresent = page.entries[0]?.createRevision === revision;
      if (!isPresent || (await untilDeleted(store, key, page, ended)) === 'deleted') await lease.end();
    } catch {
      // While the key cannot be watched, the renewals of the lease decide whether the lock is lost.
      await clock.sleep(watchRetryMs, ended);
    }
  }
}

/** Also resolves if changes of the key may have been missed. */
async function untilDeleted(
  store: StoreClient,
  key: string,
  start: StorePosition,
  signal: AbortSignal,
): Promise<'deleted' | 'unknown'> {
  try {
    for await (const { changes } of store.watchOneStream(key, start, signal))
      if (changes.some(({ kind }) => kind === 'delete')) return 'deleted';
  } catch (error) {
    if (!isHistoryLost(error)) throw error;
  }
  // A replica that ends each stream at once must not cause a busy loop.
  await store.options.clock.sleep(watchDelayMs, signal);
  return 'unknown';
}
