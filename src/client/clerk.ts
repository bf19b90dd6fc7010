import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import { checkClientTls } from '../rpc/client-channel.js';
import { Cancellation } from '../runtime/cancellation.js';
import * as check from './arguments.js';
import { checkClerkOptions, type ClerkOptions } from './clerk-options.js';
import { selectorFor } from './connection-service.js';
import type { EndpointSelector, GroupAddresses } from './endpoint-selector.js';
import { defaultSessionParameters } from '../state/limits.js';
import { BaseClerk, checkOperation } from './base-clerk.js';
import type { Lease } from './lease.js';
import { acquireLock, holderOf, type Lock, type LockOptions } from './lock.js';
import type { CallLimits } from './retry-loop.js';
import { StoreClient, type ListOptions, type WatchOptions } from './store-client.js';
import type { Bytes, Change, Entry, Keys, Transaction, TransactionResult } from './store.js';

export type { ClerkOptions, ClerkTarget } from './clerk-options.js';

export interface PutOptions extends CallLimits {
  /** The key is deleted when this lease ends. Default: the key has no lease. */
  readonly leaseId?: string;
}

/**
 * A client of the key/value store that fails over between replicas. Connects on the first call.
 * @throws RangeError if an option is invalid, a file in `tls` is unusable, or unless the options contain either endpoints or a view service
 * @example
 * ```ts
 * const clerk = new Clerk({ endpoints: ['127.0.0.1:7101', '127.0.0.1:7102', '127.0.0.1:7103'] });
 * await clerk.put('greeting', 'hello');
 * console.log(await clerk.get('greeting'));
 * await clerk.close();
 * ```
 */
export class Clerk extends BaseClerk {
  readonly #store: StoreClient;
  /** Aborts as soon as `close` is called. The retry loop stays open until the session is closed. */
  readonly #closing: Cancellation;

  constructor(options: ClerkOptions) {
    checkClerkOptions(options);
    if (options.tls !== undefined) checkClientTls(options.tls);
    const { attemptTimeoutMs = 1000, timeoutMs = 60_000 } = options;
    const closing = new Cancellation();
    const selector = selectorFor(options, attemptTimeoutMs, closing);
    const common = { selector, attemptTimeoutMs, timeoutMs, clock: realClock };
    const selectorOfGroup = (group?: GroupAddresses): EndpointSelector =>
      selectorFor(
        { ...options, ...(group ? { endpoints: group.clientAddresses } : { isIndirect: true }) },
        attemptTimeoutMs,
        closing,
        group?.clusterId,
      );
    super({
      ...common,
      selectorFor: selectorOfGroup,
      sequenceWindow: defaultSessionParameters.sequenceWindow,
    });
    this.#closing = closing;
    this.#store = new StoreClient({ ...common, retryLoop: this.retryLoop, random: realRandom, closing });
  }

  /** Replaces the value of a key with text or bytes. @throws ClerkError */
  override async put(key: string, value: Bytes, options?: PutOptions): Promise<void> {
    check.bytes(value, 'value');
    check.putOptions(options, 'options');
    const leaseId = options?.leaseId;
    if (typeof value === 'string' && leaseId === undefined) {
      await this.execute({ kind: 'put', key, value }, options);
      return;
    }
    // KVService has neither bytes nor leases.
    checkOperation({ kind: 'put', key, value: typeof value === 'string' ? value : '' });
    await this.#store.transact(
      { then: [{ put: key, value, ...(leaseId !== undefined && { leaseId }) }] },
      options,
    );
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
    check.keys(keys, 'keys');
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
   * for await (const change of await clerk.watch({ prefix: 'config/' })) {
   *   if (change.kind === 'put') console.log(change.entry.key, change.entry.value);
   * }
   * ```
   */
  async watch(keys: Keys, options?: WatchOptions): Promise<AsyncGenerator<Change>> {
    check.keys(keys, 'keys');
    check.watchOptions(options, 'options');
    return this.#store.watch(keys, options);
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
   * Replaces a value if it is the expected one; undefined stands for a missing key. Returns whether it was replaced.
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
      list: check.before(list, check.unused, 'the first argument of leases.list'),
    };
  }

  /**
   * Waits for a lock, by default without a limit.
   * @throws ClerkError
   * @example
   * ```ts
   * const lock = await clerk.lock('backup');
   * try {
   *   await clerk.put('backup/state', 'running');
   * } finally {
   *   await lock.release();
   * }
   * ```
   */
  async lock(name: string, options?: LockOptions): Promise<Lock> {
    check.text(name, 'name');
    check.lockOptions(options, 'options');
    return acquireLock(this.#store, realClock, name, options);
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
    check.text(name, 'name');
    check.bytes(value, 'value');
    check.electOptions(options, 'options');
    return acquireLock(this.#store, realClock, name, { ...options, value });
  }

  /** Returns the entry of the process that has a lock or leads; undefined if there is none. @throws ClerkError */
  async holder(name: string, limits?: CallLimits): Promise<Entry | undefined> {
    check.text(name, 'name');
    check.limits(limits, 'limits');
    return holderOf(this.#store, name, limits);
  }

  override async close(): Promise<void> {
    this.#closing.abort();
    await super.close();
  }
}
