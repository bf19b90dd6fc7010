import type { Clock } from '../runtime/clock.js';
import { HashSum, type Hash64 } from '../runtime/hash.js';
import { TimeSlices } from '../runtime/time-slices.js';
import { initialAdministration, type Administration } from './administration.js';
import type { FollowedHistory, StoreEvent } from './mvcc/history.js';
import { evaluateInSlices, replyInSlices } from './long-reads.js';
import type { KeyRange } from './mvcc/key-range.js';
import type { Leases } from './mvcc/leases.js';
import type { VersionedStore } from './mvcc/store.js';
import {
  evaluate,
  replyOf,
  revisionRefusal,
  type Outcome,
  type StoreRefusal,
  type Transaction,
  type TransactionReply,
} from './mvcc/transaction.js';
import type { Version } from './mvcc/version.js';

/** The store rejected a read or a write, and nothing has changed. */
export class StoreRefused extends Error {
  constructor(readonly refusal: StoreRefusal) {
    super(`the store rejected the request: ${refusal}`);
    this.name = 'StoreRefused';
  }
}

export interface ViewSource {
  /** Undefined as long as the state version, or the engine, has no versioned store. */
  readonly versions: VersionedStore | undefined;
  /** The history is short until the first transaction is applied; see `usedHistoryLimitBytes`. */
  readonly hasShortHistory: boolean;
  /** Absent if the engine has no users and imports. */
  readonly administration?: Administration;
  readonly version?: { readonly hasAdministration: boolean };
}

/**
 * Read access to the versioned store at one revision. The revision is that of the view's first use, so a compaction cannot overtake
 * a view on its way to the reader. Keys and ranges stay readable while the store changes, until their revision is compacted.
 *
 * All members but the first three throw `StoreRefused` if there is no versioned store, or if the requested revision cannot be read.
 */
export class ReadView {
  #pinned: VersionedStore | undefined;
  #revision = 0;

  constructor(
    private readonly source: ViewSource,
    private readonly clock: Clock,
  ) {}

  get isAvailable(): boolean {
    return this.source.versions !== undefined;
  }

  /** Whether the state version has users and imports. */
  get hasAdministration(): boolean {
    return this.source.version?.hasAdministration === true;
  }

  /** The current one, because it has no history. */
  get administration(): Administration {
    return this.source.administration ?? initialAdministration;
  }

  get revision(): number {
    this.#pin();
    return this.#revision;
  }

  /** Reads below this revision are rejected. */
  get compactRevision(): number {
    return this.#pin().compactRevision;
  }

  /** All changes from this revision on are kept. */
  get historyRevision(): number {
    return this.#pin().historyRevision;
  }

  /** Changes with the store, until a snapshot replaces both. */
  get history(): FollowedHistory {
    return this.#pin().history;
  }

  get hasShortHistory(): boolean {
    this.#pin();
    return this.source.hasShortHistory;
  }

  /** Approximate memory of the history. */
  get historyBytes(): number {
    return this.#pin().historyBytes;
  }

  /** Bytes of the current keys and values. */
  get liveBytes(): number {
    return this.#pin().liveBytes;
  }

  get keyCount(): number {
    return this.#unchanged().keyCount;
  }

  /** Leases have no history, so these are the current ones. */
  get leases(): Pick<Leases, 'size' | 'get' | 'keys' | 'allKeys' | 'view'> {
    return this.#pin().leases;
  }

  get(key: string, revision = this.revision): Version | undefined {
    return this.#at(revision).get(key, { revision });
  }

  /** Returns the versions of a range in key order, for a bounded number of keys. The caller must finish in the same turn. */
  range(range: KeyRange): Iterable<Version> {
    return this.#unchanged().range(range);
  }

  /** Visits the versions of a range in key order. A long range is read in slices, between which other requests run. */
  async scan(range: KeyRange, visit: (version: Version) => void, revision = this.revision): Promise<void> {
    const store = this.#at(revision);
    const slices = new TimeSlices(this.clock);
    for (const version of store.range(range, { revision })) {
      visit(version);
      if (!slices.isOver()) continue;
      // The store changes before the next slice begins.
      const read = store.frozenRange();
      await slices.forEach(read({ key: `${version.key}\0`, end: range.end }, { revision }), visit);
      return;
    }
  }

  /**
   * Returns the changes from a revision on, in order. The caller must stop in the same turn, and continues with a new view.
   * @param revision at least `historyRevision`
   * @param skipped leaves out this many changes of the revision
   */
  changes(revision: number, skipped = 0): Iterable<StoreEvent> {
    return this.#unchanged().changes(revision, skipped);
  }

  /** Evaluates a transaction that contains no put and no deletion. */
  evaluate(transaction: Transaction): Outcome {
    const outcome = evaluate(this.#unchanged(), transaction);
    if (typeof outcome === 'string') throw new StoreRefused(outcome);
    return outcome;
  }

  /** Rebuilds the response of a transaction from the history. Returns undefined if its revision is compacted. */
  replyOf(transaction: Transaction, outcome: Outcome): TransactionReply | undefined {
    return replyOf(this.#pin(), transaction, outcome);
  }

  /** As `evaluate` and `replyOf` together, for a transaction whose operations are all reads. Long ranges are read in slices. */
  async evaluateInSlices(transaction: Transaction): Promise<TransactionReply> {
    const reply = await evaluateInSlices(this.#unchanged(), transaction, this.clock);
    if (typeof reply === 'string') throw new StoreRefused(reply);
    return reply;
  }

  /** As `replyOf`. Long ranges are read in slices. */
  replyInSlices(transaction: Transaction, outcome: Outcome): Promise<TransactionReply | undefined> {
    return replyInSlices(this.#pin(), transaction, outcome, this.clock);
  }

  /** Hashes what a read at `revision` can see. */
  async hash(revision: number): Promise<Hash64> {
    const { kept, others } = this.#at(revision).contentAt(revision);
    const sum = new HashSum();
    sum.add(kept);
    await new TimeSlices(this.clock).forEach(others, (hash) => sum.subtract(hash));
    return sum;
  }

  #pin(): VersionedStore {
    if (this.#pinned !== undefined) return this.#pinned;
    const { versions } = this.source;
    if (versions === undefined) throw new StoreRefused('not-available');
    this.#pinned = versions;
    this.#revision = versions.revision;
    return versions;
  }

  #at(revision: number): VersionedStore {
    const store = this.#pin();
    const refusal = revision > this.#revision ? 'revision-in-future' : revisionRefusal(store, revision);
    if (refusal !== undefined) throw new StoreRefused(refusal);
    return store;
  }

  #unchanged(): VersionedStore {
    const store = this.#pin();
    if (store.revision !== this.#revision)
      throw new Error('the store has changed since the view was first used');
    return store;
  }
}
