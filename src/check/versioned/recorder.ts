import { ClerkError } from '../../client/errors.js';
import type { CallLimits } from '../../client/calls/retry-loop.js';
import type { StoreClient } from '../../client/store/client.js';
import type {
  Change,
  Keys,
  Page,
  Query,
  Transaction,
  TransactionResult,
} from '../../client/store/requests.js';
import type { Clock } from '../../runtime/clock.js';
import type { QueryCall, StoreHistory, TransactionCall, WatchRecord } from './history.js';

/** A watch that is recorded. Its methods must be called with what it receives. */
export interface OpenWatch {
  readonly received: (change: Change) => void;
  /** The watch ended with an error because changes were compacted. */
  readonly compacted: (revision: number) => void;
}

/** Records the calls and watches of clients. */
export class StoreRecorder {
  readonly #clock: Pick<Clock, 'now'>;
  /** Calls in flight have no answer. Those that certainly did not run are removed. */
  readonly #transactions: Set<TransactionCall>;
  readonly #queries: QueryCall[] = [];
  readonly #watches: WatchRecord[] = [];
  #isClosed = false;

  /** @param unanswered transactions that may still run */
  constructor(clock: Pick<Clock, 'now'>, unanswered: Iterable<TransactionCall> = []) {
    this.#clock = clock;
    this.#transactions = new Set(unanswered);
  }

  get history(): Omit<StoreHistory, 'compactions'> {
    return { transactions: [...this.#transactions], queries: this.#queries, watches: this.#watches };
  }

  /** Ignores all that follows. Returns the transactions without an answer. */
  close(): TransactionCall[] {
    this.#isClosed = true;
    return [...this.#transactions].filter(({ answer }) => answer === undefined);
  }

  /** Rejects with the error of the store. */
  async transact(
    client: string,
    store: Pick<StoreClient, 'transact'>,
    transaction: Transaction,
    limits?: CallLimits,
  ): Promise<TransactionResult> {
    const call: TransactionCall = { client, transaction, calledAt: this.#clock.now(), answer: undefined };
    this.#transactions.add(call);
    try {
      const reply = await store.transact(transaction, limits);
      if (!this.#isClosed) {
        this.#transactions.delete(call);
        this.#transactions.add({ ...call, answer: { at: this.#clock.now(), reply } });
      }
      return reply;
    } catch (error) {
      const hasNotRun = error instanceof ClerkError && error.outcome === 'not-executed';
      if (hasNotRun && !this.#isClosed) this.#transactions.delete(call);
      throw error;
    }
  }

  async query(
    client: string,
    store: Pick<StoreClient, 'query'>,
    query: Query,
    limits?: CallLimits,
  ): Promise<Page> {
    const calledAt = this.#clock.now();
    const reply = await store.query(query, limits);
    if (!this.#isClosed)
      this.#queries.push({ client, query, calledAt, answer: { at: this.#clock.now(), reply } });
    return reply;
  }

  watch(client: string, keys: Keys, fromRevision: number): OpenWatch {
    const changes: { at: number; change: Change }[] = [];
    const watch: { -readonly [Field in keyof WatchRecord]: WatchRecord[Field] } = {
      ...{ client, keys, fromRevision, changes },
    };
    this.#watches.push(watch);
    return {
      received: (change) => {
        if (!this.#isClosed) changes.push({ at: this.#clock.now(), change });
      },
      compacted: (revision) => {
        if (!this.#isClosed) watch.compactRevision = revision;
      },
    };
  }
}
