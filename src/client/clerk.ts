import { KVServiceService as definition } from '../../gen/synod/kv/v1/kv.js';
import { ViewServiceService as viewDefinition } from '../../gen/synod/view/v1/view.js';
import { defaultSessionParameters } from '../state/limits.js';
import { clientId, type Request, type Result } from '../state/operation.js';
import { backgroundClock, realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import { formatAddress, parseAddress } from '../rpc/address.js';
import type { CallOptions } from '../rpc/call.js';
import { openQuietChannel, streamTo, unaryCall } from '../rpc/channel.js';
import { Cancellation, type CancelSignal } from '../runtime/cancellation.js';
import { Listeners } from '../runtime/events.js';
import { openClientChannel, type ClientCredentials } from '../rpc/client-channel.js';
import { parseTraceparent, sendTraceparent } from '../rpc/traceparent.js';
import { BaseClerk } from './base-clerk.js';
import { ClusterBinding } from './cluster-binding.js';
import type {
  EndpointSelector,
  GroupAddresses,
  ReplicaConnection,
  ViewServiceConnection,
} from './endpoint-selector.js';
import { Pipeline } from './pipeline.js';
import { pipelineMethod } from './pipeline-service.js';
import type { Lease } from './lease.js';
import { acquireLock, holderOf, type Lock, type LockOptions } from './lock.js';
import { MemberFollower } from './member-follower.js';
import { PrimarySelector } from './primary-selector.js';
import type { CallLimits } from './retry-loop.js';
import { RoundRobinSelector } from './round-robin-selector.js';
import { locateOver } from './shard-service.js';
import { StoreClient, type ListOptions, type WatchOptions } from './store-client.js';
import { memberListCall, storeConnection } from './store-service.js';
import type { Bytes, Change, Entry, Keys, Transaction, TransactionResult } from './store.js';
import { WatchChannel } from './watch-service.js';

/** Addresses of the cluster: `HOST:PORT`, `[V6]:PORT` or `unix:/PATH`. */
export type ClerkTarget =
  | {
      /**
       * Addresses of replicas of one cluster. The clerk starts with the first and tries the others in turn. It finds the other members by
       * itself, so one replica that runs is enough.
       */
      readonly endpoints: readonly string[];
      readonly viewService?: never;
    }
  | {
      /** Address of the view service, for the engine `primary-backup`. */
      readonly viewService: string;
      readonly endpoints?: never;
    };

export type ClerkOptions = ClerkTarget &
  ClientCredentials & {
    /** Timeout of one attempt at one replica, in milliseconds. Default: 1,000. */
    readonly attemptTimeoutMs?: number;
    /** Timeout of a call that has none of its own, in milliseconds. Default: 60,000. Infinity: no limit. */
    readonly timeoutMs?: number;
    /**
     * Returns the W3C `traceparent` of the present span, so that replicas add their spans to its trace. Called for each attempt, in the
     * asynchronous context of the caller. Must not throw.
     */
    readonly traceparent?: () => string | undefined;
  };

type ConnectionOptions = ClientCredentials &
  Pick<ClerkOptions, 'traceparent'> & {
    /** The replicas pass operations on to other groups, instead of rejecting them. */
    readonly isIndirect?: boolean;
  };

/**
 * A client of the key/value store that fails over between replicas. Connects on the first call.
 * @throws RangeError if an address or the credentials are invalid, or unless the options contain either endpoints or a view service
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

  /**
   * Deletes keys. Returns how many there were.
   * @throws ClerkError
   * @example
   * ```ts
   * const count = await clerk.delete({ prefix: 'cache/' });
   * ```
   */
  async delete(keys: Keys, limits?: CallLimits): Promise<number> {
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
  watch(keys: Keys, options?: WatchOptions): Promise<AsyncGenerator<Change>> {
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
  transaction(transaction: Transaction, limits?: CallLimits): Promise<TransactionResult> {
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
  compareAndSet(
    key: string,
    expected: Bytes | undefined,
    value: Bytes | undefined,
    limits?: CallLimits,
  ): Promise<boolean> {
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
  lease(ttlSeconds: number, limits?: CallLimits): Promise<Lease> {
    return this.#store.lease(ttlSeconds, limits);
  }

  /** Leases by their ids, in decimal, which outlive this clerk. Nothing renews them by itself. */
  get leases(): StoreClient['leases'] {
    return this.#store.leases;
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
  lock(name: string, options?: LockOptions): Promise<Lock> {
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
  elect(name: string, value: Bytes, options?: Omit<LockOptions, 'value'>): Promise<Lock> {
    return acquireLock(this.#store, realClock, name, { ...options, value });
  }

  /** Returns the entry of the process that has a lock or leads; undefined if there is none. @throws ClerkError */
  holder(name: string, limits?: CallLimits): Promise<Entry | undefined> {
    return holderOf(this.#store, name, limits);
  }

  override async close(): Promise<void> {
    this.#closing.abort();
    await super.close();
  }
}

/** Also checks the options for callers without TypeScript. */
function selectorFor(
  {
    endpoints,
    viewService,
    ...credentials
  }: ConnectionOptions & { readonly endpoints?: readonly string[]; readonly viewService?: string },
  timeoutMs: number,
  closing: CancelSignal,
  clusterId?: string,
): EndpointSelector {
  const membersHash = new Listeners<[number]>();
  const connect = (endpoint: string) =>
    connectToReplica(endpoint, credentials, (hash) => membersHash.emit(hash));
  if (endpoints !== undefined && viewService !== undefined) {
    throw new RangeError('specify either endpoints or viewService, not both');
  }
  if (viewService !== undefined) {
    return new PrimarySelector({
      viewService: connectToViewService(viewService, credentials),
      connect,
      timeoutMs,
      clock: realClock,
      random: realRandom,
    });
  }
  if (endpoints === undefined) throw new RangeError('either endpoints or viewService is required');
  if (endpoints.length === 0) throw new RangeError('at least one endpoint is required');
  const binding = new ClusterBinding(endpoints.map(connect), realClock, clusterId);
  const selector = new RoundRobinSelector(binding.endpoints, realRandom);
  const follower = new MemberFollower({
    ...{ selector, binding, connect, timeoutMs, closing },
    clock: backgroundClock,
  });
  membersHash.add((hash) => follower.onHash(hash));
  return selector;
}

/** The view service has no access control, and gets no token. */
function connectToViewService(endpoint: string, { tls }: ClientCredentials): ViewServiceConnection {
  const address = parseAddress(endpoint);
  const channel = openClientChannel(address, tls === undefined ? {} : { tls });
  const getView = unaryCall(channel, viewDefinition.getView);
  return {
    address: formatAddress(address),
    getView: async (_request, options) => {
      const { view, trouble } = await getView({}, options);
      const { viewNumber = 0, primary = '' } = view ?? {};
      return {
        number: viewNumber,
        primary: primary === '' ? undefined : primary,
        unavailableReason: trouble,
      };
    },
    close: () => channel.close(),
  };
}

function connectToReplica(
  endpoint: string,
  { traceparent, isIndirect = false, ...credentials }: ConnectionOptions,
  onMembers: (hash: number) => void,
): ReplicaConnection {
  const address = parseAddress(endpoint);
  const interceptors = traceparent && [sendTraceparent(traceparent)];
  const channel = openClientChannel(address, credentials, interceptors);
  const forWatches = new WatchChannel(channel, () =>
    openClientChannel(address, credentials, interceptors, openQuietChannel),
  );
  const openSession = unaryCall(channel, definition.openSession);
  const closeSession = unaryCall(channel, definition.closeSession);
  const newPipeline = () =>
    new Pipeline(
      (clusterId) => streamTo(channel, pipelineMethod, clusterId, !isIndirect),
      realClock,
      onMembers,
    );
  const shared = newPipeline();
  // A stream has one traceparent, so a sampled operation gets a stream of its own.
  const pipeline = () => (parseTraceparent(traceparent?.())?.isSampled ? newPipeline() : shared);
  const execute = (request: Request, options: CallOptions): Promise<Result> => {
    switch (request.kind) {
      case 'operation':
        return pipeline().execute(request.operation, request.session, options);
      case 'open-session':
        return openSession({}, options).then((opened) => ({
          kind: 'session-opened',
          clientId: clientId(opened.clientId),
        }));
      case 'close-session':
        return closeSession({ clientId: request.clientId }, options).then(() => ({ kind: 'session-closed' }));
    }
  };
  return {
    address: formatAddress(address),
    execute,
    store: storeConnection(channel, forWatches),
    locate: locateOver({ unary: (method) => unaryCall(channel, method) }),
    listMembers: memberListCall(channel),
    close: () => {
      forWatches.close();
      channel.close();
    },
  };
}
