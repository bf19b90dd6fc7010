import type { Call, CallOptions } from '../rpc/call.js';
import { CallError, toCallError } from '../rpc/call-error.js';
import { anySignal, isAborted, shareable } from '../runtime/abort.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Clock } from '../runtime/clock.js';
import type { Random } from '../runtime/random.js';
import type { EndpointSelector, ReplicaConnection } from './endpoint-selector.js';
import { ClerkError } from './errors.js';
import { Lease } from './lease.js';
import { sessionExpired, type CallLimits, type RetryLoop } from './retry-loop.js';
import { retryDecision } from './retry-policy.js';
import type {
  Bytes,
  Change,
  Condition,
  Entry,
  Keys,
  Page,
  Query,
  StoreConnection,
  Transaction,
  TransactionResult,
  WatchStreamOptions,
} from './store.js';
import { WatchedCluster } from './watched-cluster.js';

export interface StoreClientOptions {
  readonly selector: EndpointSelector;
  readonly retryLoop: RetryLoop;
  readonly clock: Clock;
  /** For request ids. */
  readonly random: Random;
  readonly timeoutMs: number;
  /** Aborts when the clerk closes. */
  readonly closing: CancelSignal;
}

export interface ListOptions extends CallLimits {
  /** Default: the present one. All pages are of one revision. */
  readonly revision?: number;
  /** Leaves out the values. */
  readonly keysOnly?: boolean;
  /** Largest number of entries in a request. Default: 1,000. */
  readonly pageSize?: number;
}

export interface WatchOptions {
  /** Begins with the changes of this revision. Default: those after the call. */
  readonly fromRevision?: number;
  /** Ends the watch without an error. */
  readonly signal?: AbortSignal;
}

const notOffered = (): CallError =>
  new CallError({
    code: 'UNIMPLEMENTED',
    reason: 'NOT_AVAILABLE',
    message: 'this operation is not supported by the primary-backup engine',
  });

/** The calls of a clerk to the versioned store. Each write runs at most once, even if several attempts were sent (R8). */
export class StoreClient {
  readonly #options: StoreClientOptions;

  constructor(options: StoreClientOptions) {
    this.#options = options;
  }

  /** Calls for leases that nothing renews by itself. They reject with `ClerkError`. */
  get leases() {
    const call =
      <Request, Reply>(send: (store: StoreConnection) => Call<Request, Reply>) =>
      (request: Request, limits?: CallLimits) =>
        this.#call((store, options) => send(store)(request, options), limits);
    return {
      grant: call(({ grantLease }) => grantLease),
      revoke: call(({ revokeLease }) => revokeLease),
      renew: call(({ renewLease }) => renewLease),
      find: call(({ findLease }) => findLease),
      list: call(({ listLeases }) => listLeases),
    };
  }

  /** @throws ClerkError */
  transact(transaction: Transaction, limits?: CallLimits): Promise<TransactionResult> {
    return this.#call((store, options) => store.transact(transaction, options), limits);
  }

  query(query: Query, limits?: CallLimits): Promise<Page> {
    return this.#call((store, options) => store.query(query, options), limits);
  }

  async compareAndSet(
    key: string,
    expected: Bytes | undefined,
    value: Bytes | undefined,
    limits?: CallLimits,
  ): Promise<boolean> {
    const condition: Condition = expected === undefined ? { key, exists: false } : { key, value: expected };
    const step = value === undefined ? { delete: key } : { put: key, value };
    return (await this.transact({ if: [condition], then: [step] }, limits)).succeeded;
  }

  async *list(keys: Keys, options: ListOptions = {}): AsyncGenerator<Entry> {
    const { keysOnly = false, pageSize = 1000, ...limits } = options;
    let { revision } = options;
    let after: Bytes | undefined;
    for (let limit = pageSize; ;) {
      let page: Page;
      try {
        page = await this.query({ keys, after, limit, revision, keysOnly }, limits);
      } catch (error) {
        if (limit <= 1 || !isResponseTooLarge(error)) throw error;
        limit = Math.ceil(limit / 4);
        continue;
      }
      yield* page.entries;
      const last = page.entries.at(-1);
      if (!page.hasMore || last === undefined || typeof keys === 'string') return;
      revision ??= page.revision;
      after = last.binaryKey ?? last.key;
      if (limit < pageSize && bytesIn(page) < smallPageBytes) limit = Math.min(2 * limit, pageSize);
    }
  }

  /** Resolves when the watch will see every change that follows. */
  async watch(keys: Keys, { fromRevision, signal }: WatchOptions = {}): Promise<AsyncGenerator<Change>> {
    const query: Query = { keys, limit: 1, revision: undefined, keysOnly: true };
    const read = () => this.query(query, signal && { signal });
    if (fromRevision !== undefined)
      return this.#changes(keys, fromRevision, new WatchedCluster(undefined, read), signal);
    const start = await read();
    return this.#changes(keys, start.revision + 1, new WatchedCluster(start, read), signal);
  }

  async lease(ttlSeconds: number, limits?: CallLimits): Promise<Lease> {
    const requestedMs = this.#options.clock.now();
    const { grant, renew, revoke } = this.leases;
    const id = await grant(ttlSeconds, limits);
    return new Lease(id, ttlSeconds, {
      ...this.#options,
      requestedMs,
      renew: (timeoutMs) => renew(id, { timeoutMs }),
      revoke: () => revoke(id),
    });
  }

  async #call<Reply>(
    send: (store: StoreConnection, options: CallOptions) => Promise<Reply>,
    { timeoutMs = this.#options.timeoutMs, signal }: CallLimits = {},
  ): Promise<Reply> {
    const { clock, closing, random, retryLoop } = this.#options;
    const requestId = random.hex(32);
    const attempt = async ({ store }: ReplicaConnection, options: CallOptions) => {
      if (store === undefined) throw notOffered();
      return send(store, { ...options, requestId });
    };
    const reply = await retryLoop.run(attempt, clock.now() + timeoutMs, signal && shareable(signal), closing);
    if (reply === sessionExpired) throw new Error('unexpected response from the server: session expired');
    return reply;
  }

  /** Goes on at another replica when a stream ends, without a gap and without a change twice. */
  async *#changes(
    keys: Keys,
    from: number,
    cluster: WatchedCluster,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Change> {
    const { clock, closing, selector } = this.#options;
    const ended = signal === undefined ? undefined : anySignal(shareable(signal), closing);
    const either = ended?.signal ?? closing;
    const cursor = selector.startCall();
    const options: WatchStreamOptions = { signal: either, onOpen: (replica) => cluster.admit(replica) };
    let fromRevision = from;
    try {
      while (!either.aborted) {
        const { store } = await cursor.connection();
        try {
          if (store === undefined) throw notOffered();
          for await (const { changes, revision } of store.watch({ keys, fromRevision }, options)) {
            cursor.onAnswer();
            cluster.advance(revision);
            fromRevision = revision + 1;
            yield* changes;
          }
        } catch (cause) {
          if (isAborted(either)) return;
          const error = toCallError(cause);
          const decision = retryDecision(error);
          if (!('executed' in decision)) throw refused(error, selector);
          await clock.sleep(await cursor.onFailure(decision), either);
        }
      }
    } finally {
      ended?.release();
    }
  }
}

const refused = ({ message, reason }: CallError, { failures }: EndpointSelector): ClerkError =>
  new ClerkError({ kind: 'refused', message, outcome: 'not-executed', reason, failures: failures.all });

/** Only its message distinguishes this error of grpc-js from the limits of a replica. */
const isResponseTooLarge = (error: unknown): boolean =>
  error instanceof ClerkError && error.message.startsWith('Received message larger than max');

/** After a page below this size, a list that had to shorten its pages lengthens them again. */
const smallPageBytes = 1024 * 1024;

const bytesIn = ({ entries }: Page): number =>
  entries.reduce((sum, { key, bytes }) => sum + key.length + bytes.length, 0);
