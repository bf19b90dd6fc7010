import * as check from './arguments.js';
import { checkOperation, type BaseClerk } from './base-clerk.js';
import { invalid, isRecord } from './checks.js';
import { holderOf, observeHolder } from './recipes/election.js';
import type { Lease } from './recipes/lease.js';
import { acquireLock, tryLock, type Lock, type LockOptions } from './recipes/lock.js';
import { Mirror } from './watches/mirror.js';
import type { CallLimits } from './calls/retry-loop.js';
import type { ListOptions, ReadOptions, StoreClient, WatchOptions } from './store/client.js';
import type { Bytes, Change, Entry, Keys, Transaction, TransactionResult } from './store/requests.js';
import {
  updateKeys,
  type Awaitable,
  type ComputeAll,
  type ComputeOne,
  type ForEachKey,
  type NewValue,
} from './recipes/update.js';

export interface PutOptions extends CallLimits {
  /** The key is deleted when this lease ends. `null` makes the key permanent. Default: the key keeps its lease, if it has one. */
  readonly leaseId?: string | null;
}

type UpdateOfOne = [key: string, compute: ComputeOne, limits?: CallLimits | undefined];
type UpdateOfSeveral = [keys: readonly string[], compute: ComputeAll, limits?: CallLimits | undefined];

const isOfSeveral = (call: UpdateOfOne | UpdateOfSeveral): call is UpdateOfSeveral => Array.isArray(call[0]);

/** The calls of a clerk, for the keys with one prefix. A `Clerk` is the namespace of all keys. */
export class Namespace {
  readonly #base: BaseClerk;
  readonly #store: StoreClient;

  /** @internal */
  protected constructor(base: BaseClerk, store: StoreClient) {
    this.#base = base;
    this.#store = store;
  }

  /**
   * Returns a view in which all keys and names of locks are relative to a prefix. It shares the connections of the clerk, and ends with it.
   * @example
   * ```ts
   * const shop = clerk.namespace('shop/');
   * await shop.put('status', 'open');
   * console.log(await clerk.get('shop/status')); // open
   * ```
   */
  namespace(prefix: string): Namespace {
    check.prefix(prefix, 'prefix');
    return new Namespace(this.#base, this.#store.namespace(prefix));
  }

  /** Returns the value of a key, or "" if the key is missing. @throws ClerkError */
  get(key: string, limits?: CallLimits): Promise<string> {
    return this.#base.get(this.#fullKey(key), limits);
  }

  /**
   * Returns the value of a key, or undefined if the key is missing.
   * @throws ClerkError
   * @example
   * ```ts
   * const color = (await clerk.find('color', { timeoutMs: 2000 })) ?? 'blue';
   * ```
   */
  find(key: string, limits?: CallLimits): Promise<string | undefined> {
    return this.#base.find(this.#fullKey(key), limits);
  }

  /**
   * Returns a key with its bytes and revisions, or undefined if the key is missing.
   * @throws ClerkError
   * @example
   * ```ts
   * const entry = await clerk.entry('logo');
   * console.log(entry?.bytes.length, entry?.revision);
   * ```
   */
  async entry(key: string, options?: ReadOptions): Promise<Entry | undefined> {
    check.text(key, 'key');
    check.readOptions(options, 'options');
    return this.#store.entry(key, options);
  }

  /** Returns the number of keys, without transferring them. @throws ClerkError */
  async count(keys: Keys = { prefix: '' }, options?: ReadOptions): Promise<number> {
    check.keys(keys, 'keys');
    check.readOptions(options, 'options');
    return this.#store.count(keys, options);
  }

  /** Replaces the value of a key with text or bytes. The key keeps its lease, unless `leaseId` is given. @throws ClerkError */
  async put(key: string, value: Bytes, options?: PutOptions): Promise<void> {
    check.bytes(value, 'value');
    check.putOptions(options, 'options');
    const leaseId = options?.leaseId;
    if (typeof value === 'string' && leaseId === undefined) {
      await this.#base.execute({ kind: 'put', key: this.#fullKey(key), value }, options);
      return;
    }
    // KVService has neither bytes nor leases.
    checkOperation({ kind: 'put', key, value: typeof value === 'string' ? value : '' });
    if (leaseId === undefined) return this.#store.put(key, value, options);
    await this.#store.transact({ then: [{ put: key, value, leaseId }] }, options);
  }

  /** Appends to the value of a key. Creates a missing key. The key keeps its lease. @throws ClerkError */
  append(key: string, value: string, limits?: CallLimits): Promise<void> {
    return this.#base.append(this.#fullKey(key), value, limits);
  }

  /**
   * Stores the 32-bit FNV-1a hash of the previous value followed by `value`, as decimal text. Returns the previous value.
   * @throws ClerkError
   */
  putHash(key: string, value: string, limits?: CallLimits): Promise<string> {
    return this.#base.putHash(this.#fullKey(key), value, limits);
  }

  /**
   * Deletes keys. Returns how many there were.
   * @throws ClerkError
   * @example
   * ```ts
   * const count = await clerk.delete({ prefix: 'cache/' });
   * ```
   */
  async delete(keys: Keys, limits?: CallLimits): Promise<number> {
    check.deletedKeys(keys, 'keys');
    check.limits(limits, 'limits');
    const { results } = await this.#store.transact({ then: [{ delete: keys }] }, limits);
    return Number(results[0]);
  }

  /**
   * Iterates over entries in the order of their keys, as of one revision.
   * @throws ClerkError
   * @example
   * ```ts
   * for await (const { key, value } of clerk.list({ prefix: 'user/' })) console.log(key, value);
   * ```
   */
  list(keys: Keys = { prefix: '' }, options?: ListOptions): AsyncGenerator<Entry> {
    check.keys(keys, 'keys');
    check.listOptions(options, 'options');
    return this.#store.list(keys, options);
  }

  /**
   * Iterates over changes, each once and in order, also while replicas fail. Resolves when it will see every change that follows. Ends
   * when the loop is left, or the signal aborts.
   * @throws ClerkError, for instance with the reason `REVISION_COMPACTED` if changes are not kept any more, or `WRONG_CLUSTER` if
   * the cluster was replaced
   * @example
   * ```ts
   * const changes = await clerk.watch({ prefix: 'config/' });
   * await clerk.put('config/color', 'blue');
   * for await (const change of changes) {
   *   if (change.kind === 'put' && change.entry.value === 'blue') break;
   * }
   * ```
   */
  async watch(keys: Keys, options?: WatchOptions): Promise<AsyncGenerator<Change>> {
    check.keys(keys, 'keys');
    check.watchOptions(options, 'options');
    return this.#store.watch(keys, options);
  }

  /**
   * Returns a local map of the keys that follows the store, also across failovers, compactions and restores. The limits apply until
   * the keys are loaded.
   * @throws ClerkError
   * @example
   * ```ts
   * await using config = await clerk.mirror({ prefix: 'config/' });
   * console.log(config.get('config/color')?.value, config.revision);
   * ```
   */
  async mirror(keys: Keys = { prefix: '' }, limits?: CallLimits): Promise<Mirror> {
    check.keys(keys, 'keys');
    check.limits(limits, 'limits');
    return Mirror.open(this.#store, keys, limits);
  }

  /**
   * Reads a key, and writes the result of `compute` if the key has not changed meanwhile; otherwise starts again. `null` deletes the
   * key, and `undefined` leaves it unchanged. The key keeps its lease. Returns the entry after the update.
   * @throws ClerkError, also if the outcome of the write is unknown; or the error of `compute`
   * @example
   * ```ts
   * const visits = await clerk.update('visits', (entry) => String(Number(entry?.value ?? 0) + 1));
   * ```
   */
  update(
    key: string,
    compute: (entry: Entry | undefined) => Awaitable<NewValue>,
    limits?: CallLimits,
  ): Promise<Entry | undefined>;
  /**
   * Updates several keys atomically. `compute` returns a value for each key, or `undefined` to leave all unchanged.
   * @example
   * ```ts
   * await clerk.update(['queued/7', 'running/7'], ([queued]) => queued && [null, queued.bytes]);
   * ```
   */
  update<const Names extends readonly string[]>(
    keys: Names,
    compute: (entries: ForEachKey<Names, Entry | undefined>) => Awaitable<readonly NewValue[] | undefined>,
    limits?: CallLimits,
  ): Promise<ForEachKey<Names, Entry | undefined>>;
  async update(...call: UpdateOfOne | UpdateOfSeveral): Promise<unknown> {
    check.callback(call[1], 'compute');
    check.limits(call[2], 'limits');
    if (isOfSeveral(call)) {
      check.keyList(call[0], 'keys');
      return updateKeys(this.#store, ...call);
    }
    const [key, compute, limits] = call;
    check.text(key, 'key');
    const [updated] = await updateKeys(this.#store, [key], async ([entry]) => [await compute(entry)], limits);
    return updated;
  }

  /**
   * Runs one list of steps or another, depending on conditions, without changes by others in between.
   * @throws ClerkError
   * @example
   * ```ts
   * const { succeeded } = await clerk.transaction({
   *   if: [{ key: 'queued/7', exists: true }],
   *   then: [{ delete: 'queued/7' }, { put: 'running/7', value: 'worker-1' }],
   * });
   * ```
   */
  async transaction(transaction: Transaction, limits?: CallLimits): Promise<TransactionResult> {
    check.transaction(transaction, 'transaction');
    check.limits(limits, 'limits');
    return this.#store.transact(transaction, limits);
  }

  /**
   * Replaces a value if it is the expected one; undefined stands for a missing key. The key keeps its lease. Returns whether it was replaced.
   * @throws ClerkError
   * @example
   * ```ts
   * const isFirst = await clerk.compareAndSet('owner', undefined, 'worker-1');
   * ```
   */
  async compareAndSet(
    key: string,
    expected: Bytes | undefined,
    value: Bytes | undefined,
    limits?: CallLimits,
  ): Promise<boolean> {
    if (arguments.length < 3) throw invalid('value must be given; pass undefined to delete the key');
    check.bytes(key, 'key');
    check.optionalBytes(expected, 'expected');
    check.optionalBytes(value, 'value');
    check.limits(limits, 'limits');
    return this.#store.compareAndSet(key, expected, value, limits);
  }

  /**
   * Creates a lease, and renews it until `end` is called.
   * @throws ClerkError
   * @example
   * ```ts
   * const lease = await clerk.lease(10);
   * await clerk.transaction({ then: [{ put: 'alive/worker-1', value: '', leaseId: lease.id }] });
   * await lease.end(); // deletes the key
   * ```
   */
  async lease(ttlSeconds: number, limits?: CallLimits): Promise<Lease> {
    check.integer(ttlSeconds, 'ttlSeconds');
    check.limits(limits, 'limits');
    return this.#store.lease(ttlSeconds, limits);
  }

  /** Leases by their ids, in decimal, which outlive this clerk. Nothing renews them by itself. */
  get leases(): StoreClient['leases'] {
    const { grant, revoke, renew, find, list } = this.#store.leases;
    return {
      grant: check.before(grant, check.integer, 'ttlSeconds'),
      revoke: check.before(revoke, check.leaseId, 'id'),
      renew: check.before(renew, check.leaseId, 'id'),
      find: check.before(find, check.leaseId, 'id'),
      list: async (first: unknown, second) => {
        // The limits are the last argument, also if the caller leaves out the empty request.
        const limits = second ?? first;
        check.limits(limits, 'limits');
        return list(undefined, isRecord(limits) ? limits : undefined);
      },
    };
  }

  /**
   * Waits for a lock, by default without a limit. Every key below `NAME/` counts as a request for the lock, so keep data elsewhere.
   * @throws ClerkError
   * @example
   * ```ts
   * const lock = await clerk.lock('locks/backup');
   * try {
   *   await clerk.put('backup/state', 'running');
   * } finally {
   *   await lock.release();
   * }
   * ```
   */
  async lock(name: string, options?: LockOptions): Promise<Lock> {
    check.lockName(name, 'name');
    check.lockOptions(options, 'options');
    return acquireLock(this.#store, this.#store.options.clock, name, options);
  }

  /**
   * Takes a lock without waiting. Returns undefined if another process has it, or has requested it before.
   * @throws ClerkError
   * @example
   * ```ts
   * await using lock = await clerk.tryLock('locks/report');
   * if (lock) await clerk.put('report/state', 'running');
   * ```
   */
  async tryLock(name: string, options?: LockOptions): Promise<Lock | undefined> {
    check.lockName(name, 'name');
    check.lockOptions(options, 'options');
    return tryLock(this.#store, name, options);
  }

  /**
   * Waits to become the leader of an election. Who leads has a lock with this value.
   * @throws ClerkError
   * @example
   * ```ts
   * const leadership = await clerk.elect('scheduler', 'worker-1');
   * console.log((await clerk.holder('scheduler'))?.value); // worker-1
   * await leadership.release();
   * ```
   */
  async elect(name: string, value: Bytes, options?: Omit<LockOptions, 'value'>): Promise<Lock> {
    check.lockName(name, 'name');
    check.optionalBytes(value, 'value');
    check.electOptions(options, 'options');
    return acquireLock(this.#store, this.#store.options.clock, name, { ...options, value });
  }

  /** Returns the entry of the process that has a lock or leads; undefined if there is none. @throws ClerkError */
  async holder(name: string, limits?: CallLimits): Promise<Entry | undefined> {
    check.lockName(name, 'name');
    check.limits(limits, 'limits');
    return holderOf(this.#store, name, limits);
  }

  /**
   * Iterates over the leaders of an election, beginning with the present one; undefined stands for none. Also yields when the leader
   * changes its value. A busy reader gets only the latest. Ends when the loop is left, or the signal aborts.
   * @throws ClerkError
   * @example
   * ```ts
   * for await (const leader of clerk.observe('scheduler')) {
   *   if (leader === undefined) break;
   *   console.log('the leader is', leader.value);
   * }
   * ```
   */
  observe(name: string, options?: { readonly signal?: AbortSignal }): AsyncGenerator<Entry | undefined> {
    check.lockName(name, 'name');
    check.signalOptions(options, 'options');
    return observeHolder(this.#store, name, options?.signal);
  }

  /** Leaves a key that is empty or no string as it is, so that the call rejects it. */
  #fullKey(key: string): string {
    return typeof key === 'string' && key !== '' ? this.#store.prefix + key : key;
  }
}
