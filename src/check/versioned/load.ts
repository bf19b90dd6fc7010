import type { Clerk } from '../../client/clerk.js';
import { ClerkError } from '../../client/errors.js';
import type { Change, Transaction } from '../../client/store/requests.js';
import type { Clock } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import { checkStore } from './check.js';
import { revisionOf } from './history.js';
import { StoreRecorder, type OpenWatch } from './recorder.js';
import { ReferenceStore } from './reference-store.js';
import { StoreWorkload } from './workload.js';

export interface StoreLoadOptions {
  readonly clerks: readonly Pick<Clerk, 'transaction' | 'watch'>[];
  /** Prefix of every key. No such key may exist yet. */
  readonly keyPrefix: string;
  /** Transactions per second, over all clients. */
  readonly ratePerSecond: number;
  /** Timeout of each transaction. */
  readonly timeoutMs: number;
  readonly newRandom: () => Random;
  readonly clock: Clock;
}

export interface StoreLoadResult {
  /** Transactions that were answered. */
  readonly transactions: number;
  /** Changes that the watches received, together. */
  readonly changes: number;
  /** Undefined if there is none. */
  readonly violation: string | undefined;
  /** Whether the watches received everything. Otherwise there is no verdict. */
  readonly isComplete: boolean;
}

interface Watcher {
  lastRevision: number;
}

/** Runs transactions and watches on a running store, and checks what the clients see. */
export class StoreLoad {
  readonly #options: StoreLoadOptions;
  readonly #recorder: StoreRecorder;
  readonly #watchers: Watcher[] = [];
  readonly #closing = new AbortController();
  #answered = 0;
  #changes = 0;

  constructor(options: StoreLoadOptions) {
    const startMs = options.clock.now();
    this.#options = options;
    this.#recorder = new StoreRecorder({ now: () => options.clock.now() - startMs });
  }

  /** Runs until `ended` aborts. Returns undefined if the store has no transactions over these keys. */
  async run(ended: AbortSignal): Promise<StoreLoadResult | undefined> {
    const { clerks, keyPrefix } = this.#options;
    const revision = await this.#firstRevision(ended);
    if (revision === undefined) return undefined;
    const watches = clerks.map((clerk, index) => this.#watch(clerk, String(index), revision + 1));
    await Promise.all(clerks.map((clerk, index) => this.#callRepeatedly(clerk, String(index), ended)));
    const last = await this.#transact(clerks[0], 'last', { then: [{ put: keyPrefix, value: 'last' }] });
    const isComplete = last !== undefined && (await this.#haveReceived(last));
    this.#closing.abort();
    await Promise.all(watches);
    // Not recorded, because a transaction without an answer can still run before it.
    const cleaning = { then: [{ delete: { prefix: keyPrefix } }] };
    await clerks[0]?.transaction(cleaning, { timeoutMs: this.#options.timeoutMs }).catch(() => undefined);
    const store = new ReferenceStore();
    store.skipTo(revision);
    const violation = isComplete
      ? checkStore({ ...this.#recorder.history, compactions: [] }, store)
      : undefined;
    return {
      transactions: this.#answered,
      changes: this.#changes,
      violation: violation && `${violation.rule}: ${violation.message}`,
      isComplete,
    };
  }

  /** The watches begin behind it. */
  async #firstRevision(ended: AbortSignal): Promise<number | undefined> {
    const { clerks, clock, timeoutMs, keyPrefix } = this.#options;
    while (!ended.aborted) {
      try {
        return (
          await clerks[0]?.transaction(
            { then: [{ get: { prefix: keyPrefix } }] },
            { timeoutMs, signal: ended },
          )
        )?.revision;
      } catch (error) {
        if (!(error instanceof ClerkError)) throw error;
        if (error.reason === 'NOT_AVAILABLE' || error.reason === 'SEVERAL_UNITS') return undefined;
        await clock.sleep(timeoutMs / 10, ended);
      }
    }
    return undefined;
  }

  async #callRepeatedly(
    clerk: StoreLoadOptions['clerks'][number],
    name: string,
    ended: AbortSignal,
  ): Promise<void> {
    const { clerks, clock, keyPrefix: prefix, newRandom, ratePerSecond } = this.#options;
    const random = newRandom();
    const workload = new StoreWorkload({ random, prefix, client: name });
    while (!ended.aborted) {
      const operation = workload.next();
      const transaction =
        operation.kind === 'query' ? { then: [{ get: operation.query.keys }] } : operation.transaction;
      await this.#transact(clerk, name, transaction);
      await clock.sleep(random.between(0, (2000 * clerks.length) / ratePerSecond), ended);
    }
  }

  /** Returns the revision; undefined if there was no answer. */
  async #transact(
    clerk: StoreLoadOptions['clerks'][number] | undefined,
    name: string,
    transaction: Transaction,
  ): Promise<number | undefined> {
    if (clerk === undefined) return undefined;
    const { timeoutMs } = this.#options;
    const store = { transact: clerk.transaction.bind(clerk) };
    try {
      const { revision } = await this.#recorder.transact(name, store, transaction, { timeoutMs });
      this.#answered += 1;
      return revision;
    } catch (error) {
      if (!(error instanceof ClerkError)) throw error;
      return undefined;
    }
  }

  async #watch(clerk: StoreLoadOptions['clerks'][number], name: string, fromRevision: number): Promise<void> {
    const keys = { prefix: this.#options.keyPrefix };
    const record = this.#recorder.watch(name, keys, fromRevision);
    const watcher: Watcher = { lastRevision: 0 };
    this.#watchers.push(watcher);
    try {
      const changes = await clerk.watch(keys, { fromRevision, signal: this.#closing.signal });
      for await (const change of changes) this.#onChange(change, watcher, record);
    } catch (error) {
      // Then the watch does not receive the last change.
      if (!(error instanceof ClerkError)) throw error;
    }
  }

  #onChange(change: Change, watcher: Watcher, record: OpenWatch): void {
    record.received(change);
    watcher.lastRevision = revisionOf(change);
    this.#changes += 1;
  }

  async #haveReceived(revision: number): Promise<boolean> {
    const { clock, timeoutMs } = this.#options;
    const deadlineMs = clock.now() + timeoutMs;
    const isMissing = () => this.#watchers.some(({ lastRevision }) => lastRevision < revision);
    while (isMissing() && clock.now() < deadlineMs) await clock.sleep(10);
    return !isMissing();
  }
}
