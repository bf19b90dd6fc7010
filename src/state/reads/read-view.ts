import { copyOf } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { HashSum, type Hash64 } from '../../runtime/hash.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { initialAdministration, type Administration } from '../administration.js';
import { LeaseReads } from './lease-reads.js';
import { evaluateInSlices, readsRanges, replyInSlices, type ReadMeter } from './long-reads.js';
import { memoryBytesOfKey } from '../mvcc/chunk.js';
import { ReadAhead, RunningRead, ScanSteps, type LaterReader } from '../mvcc/disk/backend.js';
import { evaluate } from '../mvcc/evaluator.js';
import type { FollowedHistory } from '../mvcc/followed-history.js';
import type { StoreEvent } from '../mvcc/history.js';
import type { KeyRange } from '../mvcc/key-range.js';
import type { Leases } from '../mvcc/leases.js';
import type { VersionReader } from '../mvcc/reader.js';
import type { VersionedStore } from '../mvcc/store.js';
import {
  isLoneDeletion,
  replyOf,
  revisionRefusal,
  type Outcome,
  type ReplySource,
  type StoreRefusal,
  type Transaction,
  type TransactionReply,
} from '../mvcc/transaction.js';
import { liveBytesOf, type Version } from '../mvcc/version.js';
import { entryBytes } from '../quotas/quota.js';
import { rangeOperationsOf, RequestMemory, type MemoryBudget } from './request-memory.js';
import type { ResponseHistory } from './response-history.js';
import { footprintOf, hasRangeAt, readsLostHistory, servesTransaction } from '../shards/ownership.js';
import { movedReplyOf, ranElsewhere } from '../shards/replies.js';
import { borderLimitBytes } from '../mvcc/spans.js';
import type { StateVersion } from '../versions.js';
import type { WaitingResponses } from './waiting-responses.js';

/** The store rejected a read or a write, and nothing has changed. */
export class StoreRefused extends Error {
  constructor(readonly refusal: StoreRefusal) {
    super(`the store rejected the request: ${refusal}`);
    this.name = 'StoreRefused';
  }
}

/** A scan holds a few keys even if its caller keeps none, which adds up if they are very long. */
const keysPerScan = 3;
const uncountedKeyBytes = 64 * 1024;
const marksLimit = 128;
/** Marks serve to choose a border between shards, so further bytes decide nothing. */
const markLimitBytes = borderLimitBytes + 1;

export interface RangeSize {
  readonly keyCount: number;
  /** Of the keys and their values, without history. */
  readonly bytes: number;
  /** The starts of evenly spaced keys, each with the bytes up to the next one. */
  readonly marks: readonly { readonly key: string; readonly weight: number }[];
}

/** Counts the keys of a range at one revision. */
export type CountKeys = (range: KeyRange) => Promise<number>;

export interface ViewSource {
  readonly versions: VersionedStore;
  /** The history is short until the first transaction is applied; see `usedHistoryLimitBytes`. */
  readonly hasShortHistory: boolean;
  readonly administration?: Administration;
  readonly version?: Pick<StateVersion, 'hasVersionedStore'>;
}

/**
 * Read access to the versioned store at one revision. The revision is that of the view's first use, so a compaction cannot overtake
 * a view on its way to the reader. Keys and ranges stay readable while the store changes, until their revision is compacted.
 *
 * Reads of the store throw `StoreRefused` unless the view `isAvailable`, or if the requested revision cannot be read.
 */
export class ReadView {
  #pinned: VersionedStore | undefined;
  #revision = 0;
  #frozen: VersionReader | undefined;
  /** Where the history of the keys that will be read begins, if they have moved here. */
  oldestRevision = 0;

  /** What the request of this view holds. Default: it shares no memory with others. */
  memory: RequestMemory | undefined;
  /** Ends long reads. Without it, a client that gives up and retries would add one scan after another. */
  signal: CancelSignal | undefined;
  meter: ReadMeter | undefined;

  /**
   * @param source undefined for `primary-backup`, which offers only `KVService`
   * @param budget what requests may hold of a store on disk
   */
  constructor(
    private readonly source: ViewSource | undefined,
    private readonly clock: Clock,
    private readonly budget?: MemoryBudget,
    private readonly responseHistory?: ResponseHistory,
    readonly waitingResponses?: WaitingResponses,
  ) {}

  /** False with `primary-backup`, and while a replica that is closed to clients still has the store of state versions 1 to 3. */
  get isAvailable(): boolean {
    return this.source !== undefined && this.source.version?.hasVersionedStore !== false;
  }

  /** The current one, because it has no history. */
  get administration(): Administration {
    return this.source?.administration ?? initialAdministration;
  }

  get revision(): number {
    this.#pin();
    return this.#revision;
  }

  /** Reads below this revision are rejected. */
  get compactRevision(): number {
    return Math.max(this.#pin().compactRevision, this.oldestRevision);
  }

  /** All changes from this revision on are kept. */
  get historyRevision(): number {
    return this.#pin().historyRevision;
  }

  /** Changes with the store, until a snapshot replaces both. */
  get history(): FollowedHistory {
    return this.#pin().backend.history;
  }

  get hasShortHistory(): boolean {
    this.#pin();
    return this.source?.hasShortHistory === true;
  }

  /** Approximate memory of the history. */
  get historyBytes(): number {
    return this.#pin().historyBytes;
  }

  /** The part of the history that counts against the quota. */
  get historyQuotaBytes(): number {
    return this.#pin().historyQuotaBytes;
  }

  /** What a defragmentation would free. It differs between replicas. */
  get reclaimableBytes(): number {
    return this.#pin().backend.reclaimableBytes;
  }

  /** Bytes of the current keys and values. */
  get liveBytes(): number {
    return this.#pin().liveBytes;
  }

  get keyCount(): number {
    return this.#unchanged().keyCount;
  }

  /** Leases have no history, so these are the current ones. */
  get leases(): Pick<Leases, 'size' | 'get' | 'accepts' | 'keys' | 'allKeys' | 'view'> {
    return this.#pin().leases;
  }

  get leaseReads(): LeaseReads {
    return new LeaseReads(this.#pin(), this.clock, () => this.runningRead());
  }

  get(key: string, revision = this.revision): Version | undefined {
    return this.#at(revision).get(key, { revision });
  }

  /** Returns the versions of a range in key order, for a bounded number of keys. The caller must finish in the same turn. */
  range(range: KeyRange): Iterable<Version> {
    return this.#unchanged().range(range);
  }

  /** See `Backend.prefetch`. It does not fix the revision of this view. */
  prefetch(key: string): Promise<void> | undefined {
    return this.source?.versions.backend.prefetch(key);
  }

  /** A store in memory needs no limit, because requests only refer to its versions. */
  requestMemory(): RequestMemory {
    if (this.source?.versions.backend.table === undefined) return new RequestMemory(Infinity);
    return this.memory ?? this.copyMemory();
  }

  /**
   * As `requestMemory`, within the budget of all requests. Returns undefined if they need none.
   * @param isNeeded default: only with a state file
   */
  sharedMemory(isNeeded = this.source?.versions.backend.table !== undefined): RequestMemory | undefined {
    const { budget } = this;
    return isNeeded ? budget && new RequestMemory(budget.limitBytes, budget) : undefined;
  }

  /** Keeps what the request holds for a response that is encoded while it is sent. `sending` must follow. */
  keepForResponse(): Pick<RequestMemory, 'sending'> | undefined {
    const memory = this.memory?.keep();
    const { meter } = this;
    if (memory === undefined || meter === undefined) return memory ?? meter;
    return { sending: (parts) => meter.sending(memory.sending(parts)) };
  }

  /** For the keys that a request holds of other groups. */
  copyMemory(): RequestMemory {
    return new RequestMemory(this.budget?.limitBytes ?? Infinity);
  }

  /** See `Backend.frozen`. */
  frozen(): VersionReader {
    return this.#unchanged().backend.frozen();
  }

  /** From now on, `scan` ignores compactions and checks no revision. The caller must name only those that can be read now. */
  freeze(): void {
    this.#frozen = this.frozen();
  }

  /** Reads again what a `scan` of the same turn reads. Undefined for a store in memory, whose versions a request only refers to. */
  laterReader(revision: number): LaterReader | undefined {
    return this.#at(revision).backend.laterReader(revision);
  }

  /** Keeps what is read in this turn across a defragmentation. */
  runningRead(): RunningRead {
    const store = this.#pinned ?? this.source?.versions;
    return store?.backend.runningRead() ?? new RunningRead(() => undefined, undefined);
  }

  /** Leases stay in memory, however large the quota is. */
  get hasRoomForLease(): boolean {
    return 2 * entryBytes * (this.source?.versions.leases.size ?? 0) < this.requestMemory().limitBytes;
  }

  /**
   * A revision is written in memory unless it is a deferred deletion, so one that does not fit would stop every replica. Returns a
   * function that throws as `RequestMemory.count` for such a transaction, or undefined if it is sure to fit.
   * @param revealsKeys whether the response has the deleted keys
   */
  memoryCheck(transaction: Transaction, revealsKeys = true): (() => Promise<void>) | undefined {
    if (!readsRanges(transaction)) return undefined;
    const isDeferred = isLoneDeletion(transaction);
    if (isDeferred && !revealsKeys) return undefined;
    const { liveBytes = 0, keyCount = 0 } = this.source?.versions ?? {};
    const memory = this.requestMemory();
    if (memory.limitBytes === Infinity) return undefined;
    const ranges = [...rangeOperationsOf(transaction)];
    if (2 * ranges.length * (liveBytes + entryBytes * keyCount) <= memory.limitBytes) return undefined;
    return async () => {
      const [reader, at, slices] = [
        this.#pin().backend.frozen(),
        { revision: this.revision },
        new TimeSlices(this.clock, this.signal),
      ];
      for (const { kind, range } of ranges) {
        const hasTombstones = kind === 'delete' && !isDeferred;
        await slices.forEach(reader.liveSteps(range, at), (version) => {
          if (version === undefined) return;
          if (hasTombstones) memory.countBytes(memoryBytesOfKey(version.key.length));
          memory.count(version);
        });
      }
    };
  }

  /**
   * Visits the versions of a range in key order. A long range is read in slices, between which other requests run.
   * @param isDone is asked after each visit, and can end the scan
   * @param needsValues is asked after each visit whether the next values should be loaded from disk too
   * @param isShort keeps the reader of the start through commits, because only that can count further keys without reading them
   * @returns if `isDone` has ended the scan, a way to count further keys even if the revision is compacted meanwhile
   */
  async scan(
    range: KeyRange,
    visit: (version: Version) => void,
    revision = this.revision,
    isDone?: () => boolean,
    needsValues?: () => boolean,
    isShort = false,
  ): Promise<CountKeys | undefined> {
    const slices = new TimeSlices(this.clock, this.signal);
    const ahead = new ReadAhead(false);
    const steps = this.#stepsOf(range, revision, ahead, isShort);
    let longestKeyBytes = uncountedKeyBytes;
    for (let step = steps.next(); step.done !== true; step = steps.next()) {
      const version = step.value;
      this.meter?.count(ahead.needsValues ? liveBytesOf(version) : (version?.key.length ?? 0));
      if (version !== undefined) {
        if (version.key.length > longestKeyBytes) {
          this.memory?.countBytes(keysPerScan * (version.key.length - longestKeyBytes));
          longestKeyBytes = version.key.length;
        }
        visit(version);
        if (range.end === undefined) break;
        ahead.needsValues = needsValues?.() === true;
        if (isDone?.() === true) return (rest) => slices.complete(steps.countKeys(rest));
      }
      const load = ahead.takeLoad();
      if (load !== undefined) await load;
      if (slices.isOver(version?.key.length)) await slices.pause();
    }
    return undefined;
  }

  #stepsOf(range: KeyRange, revision: number, ahead: ReadAhead, isShort: boolean): ScanSteps {
    if (this.#frozen !== undefined) return new ScanSteps(this.#frozen, range, revision, ahead);
    const { backend } = this.#at(revision);
    // A single key needs no pause.
    if (range.end === undefined) return new ScanSteps(backend.reader, range, revision, ahead);
    // The replica's own scans are few.
    const later = isShort ? undefined : this.memory && backend.laterReader(revision);
    return new ScanSteps(backend.frozen(), range, revision, ahead, later);
  }

  /** Returns a test of whether a scan that begins now has all keys that a range had at a revision. */
  rangesAt(revision: number): (range: KeyRange) => boolean {
    const { sharding } = this.administration;
    return (range) => hasRangeAt(sharding, range, revision);
  }

  /** Reads the keys of a range, but no value. */
  async sizeOf(range: KeyRange, isCancelled?: () => boolean): Promise<RangeSize> {
    let starts: { readonly key: string; readonly offsetBytes: number }[] = [];
    let [keyCount, bytes, spacingBytes] = [0, 0, 0];
    const visit = (version: Version): void => {
      if (bytes >= (starts.at(-1)?.offsetBytes ?? 0) + spacingBytes)
        starts.push({ key: copyOf(version.key.slice(0, markLimitBytes)), offsetBytes: bytes });
      if (starts.length > marksLimit) {
        starts = starts.filter((_, index) => index % 2 === 0);
        spacingBytes = bytes / starts.length;
      }
      keyCount += 1;
      bytes += liveBytesOf(version);
    };
    await this.scan(range, visit, this.revision, isCancelled);
    const marks = starts.map(({ key, offsetBytes }, index) => ({
      key,
      weight: (starts[index + 1]?.offsetBytes ?? bytes) - offsetBytes,
    }));
    return { keyCount, bytes, marks };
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
    const outcome = evaluate(this.#withHistoryFor(transaction), transaction);
    if (typeof outcome === 'string') throw new StoreRefused(outcome);
    return outcome;
  }

  /** Rebuilds the response of a transaction from the history. Returns undefined if its revision is compacted. */
  replyOf(transaction: Transaction, outcome: Outcome): TransactionReply | undefined {
    const { sharding } = this.administration;
    if (sharding && ranElsewhere(sharding, transaction, outcome))
      return movedReplyOf(sharding, this.#pin(), transaction, outcome);
    if (this.#mayBePurged(transaction, outcome)) return undefined;
    return replyOf(this.#sourceOf(transaction, outcome), transaction, outcome);
  }

  /** As `evaluate` and `replyOf` together, for a transaction whose operations are all reads. Long ranges are read in slices. */
  async evaluateInSlices(transaction: Transaction): Promise<TransactionReply> {
    const reply = await evaluateInSlices(
      this.#withHistoryFor(transaction),
      transaction,
      this.clock,
      this.requestMemory(),
      this.signal,
      this.meter,
    );
    if (typeof reply === 'string') throw new StoreRefused(reply);
    return reply;
  }

  /** As `replyOf`. Long ranges are read in slices. */
  replyInSlices(transaction: Transaction, outcome: Outcome): Promise<TransactionReply | undefined> {
    const { sharding } = this.administration;
    if ((sharding && ranElsewhere(sharding, transaction, outcome)) || this.#mayBePurged(transaction, outcome))
      return Promise.resolve(this.replyOf(transaction, outcome));
    // The ranges were counted before the write was proposed, possibly in a state that was far behind.
    const limitBytes = 2 * this.requestMemory().limitBytes;
    return replyInSlices(this.#sourceOf(transaction, outcome), transaction, outcome, this.clock, limitBytes);
  }

  /** Hashes what a read at `revision` can see. */
  async hash(revision: number): Promise<Hash64> {
    const { kept, others } = this.#at(revision).view().contentAt(revision);
    const sum = new HashSum();
    sum.add(kept);
    await this.runningRead().through(
      new TimeSlices(this.clock, this.signal).forEach(others, (hash) => sum.subtract(hash)),
    );
    return sum;
  }

  #sourceOf(transaction: Transaction, { revision }: Outcome): ReplySource {
    const store = this.#pin();
    const history = this.responseHistory;
    if (history?.store !== store || !history.isBehind) return store;
    const oldestRevision = Math.min(revision - 1, footprintOf(transaction).oldestRevision);
    return oldestRevision < store.compactRevision ? (history.source() ?? store) : store;
  }

  /** Whether the keys of a transaction have left, and this replica may no longer have their history (S20). */
  #mayBePurged(transaction: Transaction, { revision }: Outcome): boolean {
    const { sharding } = this.administration;
    return (
      sharding !== undefined &&
      revision < this.#pin().backend.purgeRevision &&
      !servesTransaction(sharding, transaction)
    );
  }

  #pin(): VersionedStore {
    if (this.#pinned !== undefined) return this.#pinned;
    const versions = this.source?.versions;
    if (versions === undefined || !this.isAvailable) throw new StoreRefused('not-available');
    this.#pinned = versions;
    this.#revision = versions.revision;
    return versions;
  }

  #at(revision: number): VersionedStore {
    const store = this.#pin();
    const refusal = revisionRefusal(this, revision);
    if (refusal !== undefined) throw new StoreRefused(refusal);
    return store;
  }

  #withHistoryFor(transaction: Transaction): VersionedStore {
    const store = this.#unchanged();
    if (readsLostHistory(this.administration.sharding, transaction))
      throw new StoreRefused('revision-compacted');
    return store;
  }

  #unchanged(): VersionedStore {
    const store = this.#pin();
    if (store.revision !== this.#revision)
      throw new Error('the store has changed since the view was first used');
    return store;
  }
}
