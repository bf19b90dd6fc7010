import { HashSum, type Hash64 } from '../../runtime/hash.js';
import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import { hashesOutside, type ContentHash } from './content-hash.js';
import { Chunk, costOfChange, type StoreEvent } from './chunk.js';
import { InheritedVersion } from './disk/inherited-version.js';
import type { StoredVersions } from './disk/stored-versions.js';
import { ErasedKeys, firstKeysToErase } from './erased-keys.js';
import { isErasedBy, type Erasure } from './erasure.js';
import { FollowedHistory } from './followed-history.js';
import { History, type HistoryLimits } from './history.js';
import { compareKeys, contains, covers, type KeyRange } from './key-range.js';
import { nextInLane } from './lanes.js';
import { Leases } from './leases.js';
import { RangeDeletion, type DeletedKeys, type DeletedPage } from './range-deletion.js';
import { emptyTree, storedChangeCount, VersionReader, type Position, type Tree } from './reader.js';
import { emptyRemainder, Unstored } from './unstored.js';
import { viewOf, type StoreCounters, type StoreTotals, type StoreView } from './view.js';
import {
  hashBytes,
  isTombstone,
  live,
  liveBytesOf,
  noBytes,
  tombstoneOf,
  valueBytesOf,
  valueOf,
  versionOf,
  withOrigin,
  type Origin,
  type HashedBytes,
  type LeaseId,
  type Version,
} from './version.js';

export { compareKeys, emptyTree, type Position, type StoreCounters, type StoreView };
export type { StoreRevisions } from './view.js';

export const initialCounters = { revision: 1, compactRevision: 0, historyRevision: 0 } as const;

/** Dropped tombstones that `sweep` removes at once. */
const sweepLimit = 1024;

/** A store restored from a snapshot or from an earlier state version. */
export interface RestoredStore {
  readonly revision: number;
  readonly compactRevision: number;
  readonly newest: Tree;
  readonly history: History;
  readonly leases: Leases;
  readonly keyCount: number;
  readonly liveBytes: number;
  readonly versionCount: number;
  readonly sum: Hash64;
  readonly erasures?: readonly Erasure[];
}

/** Sees every change of `keyCount` and `liveBytes`, also those of a draft. Either version can be a tombstone. */
export interface SizeObserver {
  onChange(change: Version, superseded: Version | undefined): void;
}

/** The position that includes the changes of a draft. */
export const latest: Position = { revision: Infinity };

/** A revision that is written over several turns, and what the store shows meanwhile. */
interface Draft {
  readonly chunk: Chunk;
  readonly shown: {
    readonly at: Position;
    readonly sum: Hash64;
    readonly versionCount: number;
    readonly keyCount: number;
    readonly liveBytes: number;
  };
}

/**
 * Keys with all of their versions since the last compaction. Changes belong to the next revision, which `commit` completes.
 * Deterministic: the same calls produce the same revisions, compactions and sums.
 */
export class VersionedStore implements StoreCounters {
  readonly leases: Leases;
  readonly history: FollowedHistory;
  /** Undefined if revisions are consecutive. */
  lane: number | undefined;
  /** See `StateVersion.defersDeletions`. */
  defersDeletions = false;
  /** A deletion that needs more memory is deferred even if that takes longer. It differs between replicas. */
  tombstonesLimitBytes = Infinity;
  /** The sum of `costOfChange` since the owner has reset it. Deferred deletions count too, so it is the same on all replicas. */
  changedBytes = 0;
  /** Without a state file: about the size of the deleted keys in the history, which `historyBytes` leaves out. It differs between replicas. */
  deletedKeyBytes = 0;
  /** Versions through this revision can be missing from the ranges that the group does not serve. It differs between replicas. */
  purgeRevision: number;
  sizeObserver: SizeObserver | undefined;
  /** The newest version of each key, unless it is in the state file. */
  #newest: Tree;
  #reader: VersionReader;
  #unstored: Unstored | undefined;
  #deletions: readonly RangeDeletion[] = [];
  #erasures: readonly Erasure[];
  readonly #history: History;
  readonly #sum = new HashSum();
  #revision: number;
  #compactRevision: number;
  #keyCount: number;
  #liveBytes: number;
  #versionCount: number;
  /** Changes since the last `commit`. */
  #changes = 0;
  #draft: Draft | undefined;
  /** Dropped tombstones that may still be the newest versions of their keys. Not part of the replicated state. */
  readonly #dropped: Version[][] = [];

  constructor(restored: RestoredStore) {
    this.leases = restored.leases;
    this.#newest = restored.newest;
    this.#history = restored.history;
    this.#revision = this.purgeRevision = restored.revision;
    this.#erasures = restored.erasures ?? [];
    this.#compactRevision = restored.compactRevision;
    this.#keyCount = restored.keyCount;
    this.#liveBytes = restored.liveBytes;
    this.#versionCount = restored.versionCount;
    this.#sum.add(restored.sum);
    this.#reader = this.#readerOf(undefined);
    this.history = new FollowedHistory(this.#history, this);
  }

  get revision(): number {
    return this.#revision;
  }

  get compactRevision(): number {
    return this.#compactRevision;
  }

  /** See `History.quotaBytes`. */
  get historyQuotaBytes(): number {
    return this.#history.quotaBytes;
  }

  get historyRevision(): number {
    return this.#history.firstRevision;
  }

  get limits(): HistoryLimits {
    return this.#history.limits;
  }

  /** Approximate memory of the history. */
  get historyBytes(): number {
    return this.#history.bytes;
  }

  get versionCount(): number {
    return this.#draft?.shown.versionCount ?? this.#versionCount;
  }

  get sum(): Hash64 {
    return this.#draft?.shown.sum ?? this.#sum;
  }

  /** Number of keys that exist now. */
  get keyCount(): number {
    return this.#draft?.shown.keyCount ?? this.#keyCount;
  }

  /** Bytes of the keys that exist now, and of their values. */
  get liveBytes(): number {
    return this.#draft?.shown.liveBytes ?? this.#liveBytes;
  }

  /** Allows a longer history from now on. */
  raiseHistoryLimit(historyBytes: number): void {
    this.#history.raiseLimit(historyBytes);
  }

  /** A lower limit takes effect with the next revision. */
  setHistoryLimit(historyBytes: number): void {
    this.#history.setLimit(historyBytes);
  }

  /** Returns the version of a key, now or at a position that is not compacted. */
  get(key: string, at: Position | undefined = this.#draft?.shown.at): Version | undefined {
    return live(this.#reader.visibleAt(at, this.#newestOf(key)));
  }

  /**
   * If `get` is likely to wait for the disk, returns a promise after which it will not.
   * @param needsValue false for a put, a deletion, and a compare of anything but the value
   */
  prefetch(key: string, needsValue = true): Promise<void> | undefined {
    const { stored } = this;
    if (stored?.table.isCold !== true || this.#newest.has(key)) return undefined;
    // The read that follows reports any failure.
    return stored.prefetch(key, needsValue).catch(() => undefined);
  }

  /** Returns the versions of all keys in a range, in order of their keys. The store must not change meanwhile. */
  range(range: KeyRange, at: Position | undefined = this.#draft?.shown.at): Generator<Version> {
    return this.#reader.range(range, at);
  }

  /** Also reads the changes of a draft. Valid until the store changes. */
  get reader(): VersionReader {
    return this.#reader;
  }

  /**
   * Returns a reader that goes on reading the present versions when the store changes.
   * @param firstRevision where its history begins. A follower of the history can name an earlier one, with the chunks `dropped` since
   */
  frozen(firstRevision = this.historyRevision, dropped: readonly Chunk[] = []): VersionReader {
    const { inMemory } = this.#history;
    const firstInMemory = inMemory[0]?.firstRevision ?? 0;
    const chunks = [...dropped.filter((chunk) => chunk.firstRevision < firstInMemory), ...inMemory];
    const draft = this.#draft?.chunk;
    const hasAdopted = this.#unstored?.changesPast === true;
    return new VersionReader(
      {
        newest: this.#newest.clone(),
        chunks: () => chunks,
        draft: () => draft,
        deletions: this.#deletions,
        erasures: this.#erasures,
        hasAdopted,
        reopened: this.#unstored?.reopened,
      },
      this.stored,
      firstRevision,
      this.#revision,
    );
  }

  /**
   * Returns the changes from a revision on, in order. The store must not change meanwhile.
   * @param revision at least `historyRevision`
   * @param skipped leaves out this many changes of the revision
   */
  changes(revision: number, skipped = 0): Generator<StoreEvent> {
    return this.#reader.changes(revision, skipped, this.#compactRevision);
  }

  /** Hashes what a read at `revision` can see. The result does not depend on compactions, or on how much history is kept. */
  contentAt(revision: number): ContentHash {
    const { first, second } = this.sum;
    const chunks = this.#history.chunks();
    return {
      kept: { first, second },
      others: hashesOutside(this.frozen(), chunks, revision, this.#revision),
    };
  }

  /** @param value undefined if the key keeps its value */
  put(key: HashedBytes, value: HashedBytes | undefined, lease?: LeaseId): void {
    const newest = this.#newestOf(key.text);
    const before = live(newest);
    if (before === undefined) this.#keyCount += 1;
    const createRevision = before === undefined ? this.#nextRevision() : before.createRevision;
    const version = before === undefined ? 1 : before.version + 1;
    this.#newest.set(key.text, this.#change(newest, key, value, createRevision, version, lease));
  }

  /** Deletes all keys in a range, in their order. */
  delete(range: KeyRange): void {
    const versions =
      range.end === undefined ? [live(this.#newestOf(range.key))] : [...this.range(range, latest)];
    for (const version of versions) if (version !== undefined) this.deleteVersion(version);
  }

  /** Deletes the key of a version that is its newest one, and no tombstone. */
  deleteVersion(version: Version): void {
    const { key } = version;
    this.deletedKeyBytes += key.length;
    this.#newest.set(key, this.#change(version, hashBytes(key), noBytes, 0, 0, undefined));
    this.#keyCount -= 1;
  }

  get canDefer(): boolean {
    return this.defersDeletions && this.stored !== undefined;
  }

  /** The erasures that the next commit may purge. A deferred deletion finds its keys by counting, so it needs all of them. */
  get purgeable(): readonly Erasure[] {
    const revision = Math.min(
      this.purgeRevision,
      this.stored?.unreadThrough ?? 0,
      (this.#deletions[0]?.record.revision ?? Infinity) - 1,
    );
    return this.#erasures.filter((erasure) => erasure.revision <= revision);
  }

  /** The deletions whose tombstones are not all in the state file, oldest first. */
  get deletions(): readonly RangeDeletion[] {
    return this.#deletions;
  }

  /** As `deleteVersion`, but changes only the counters. The draft must end with `defer`. */
  countDeleted(version: Version): void {
    const tombstone = tombstoneOf(version.key, this.#nextRevision(), this.#changes);
    this.#count(tombstone, version);
    this.#keyCount -= 1;
    this.#draft?.chunk.count(tombstone, version);
  }

  /** Deletes the keys that `countDeleted` has counted. `commit` must follow at once. */
  defer(keys: DeletedKeys, pages: readonly DeletedPage[]): void {
    const record = { ...keys, pages, revision: this.#nextRevision(), keyCount: this.#changes };
    this.#read(this.stored, [...this.#deletions, new RangeDeletion(record, this)]);
  }

  /** Repeats a put or a deletion of another group, at a revision that this store has reached; see `Origin`. */
  carry(
    key: HashedBytes,
    value: HashedBytes,
    { createRevision, modRevision, version }: Pick<Version, 'createRevision' | 'modRevision' | 'version'>,
    lease?: LeaseId,
  ): void {
    const newest = this.#newestOf(key.text);
    const origin = { revision: modRevision, isFirst: live(newest) === undefined };
    if (origin.isFirst && version === 0) return;
    this.#keyCount += Number(origin.isFirst) - Number(version === 0);
    this.#newest.set(key.text, this.#change(newest, key, value, createRevision, version, lease, origin));
  }

  /**
   * Erases the first keys of a range in a revision of its own, and returns the next key. Only the last slice changes the store.
   * @param fromKey the keys before it were erased by earlier calls, and have not changed since
   */
  *erase(
    range: KeyRange,
    fromKey: string,
    limitVersions: number,
    budget?: SliceBudget,
  ): Sliced<string | undefined> {
    const keys = new ErasedKeys(this.#history);
    yield* firstKeysToErase(this, keys, { ...range, key: fromKey }, limitVersions, budget);
    for (const version of keys.live) keys.count(this.hide(version), version);
    // Each version is a tombstone now, or superseded in the history, so its chunk has released it.
    for (const share of keys.shares.values()) {
      this.#history.uncount(share);
      this.#unstored?.recount(share.firstRevision);
      this.#sum.subtract(share.released);
      this.#versionCount -= share.releasedVersions;
    }
    if (this.commit() === 0) this.#revision = this.#nextRevision();
    const erasure = { range: { ...range, end: keys.nextKey ?? range.end }, revision: this.#revision };
    this.setErasures([...this.#erasures.filter((earlier) => !covers(erasure.range, earlier.range)), erasure]);
    return keys.nextKey;
  }

  /** As `deleteVersion`, for a key that has moved. The origin 0 hides its old versions from every read, should it return. */
  hide(version: Version): Version {
    const { key } = version;
    const tombstone = this.#change(version, hashBytes(key), noBytes, 0, 0, undefined, {
      revision: 0,
      isFirst: false,
    });
    this.#newest.set(key, tombstone);
    this.#keyCount -= 1;
    return tombstone;
  }

  /** Those that are not purged yet, oldest first. */
  get erasures(): readonly Erasure[] {
    return this.#erasures;
  }

  setErasures(erasures: readonly Erasure[]): void {
    this.#erasures = erasures;
    this.#reader = this.#readerOf(this.stored);
  }

  /** Allows purging the erasures through a revision: at once in memory, and else by later commits. Must be called between slots. */
  purge(revision: number): void {
    const due = this.#erasures.filter((erasure) => erasure.revision <= revision);
    this.purgeRevision = Math.max(this.purgeRevision, due.at(-1)?.revision ?? 0);
    if (due.length === 0 || this.#unstored !== undefined) return;
    const isPurged = (version: Version): boolean => isErasedBy(due, version);
    for (const { range } of due)
      for (const version of [...this.#reader.steps(range, undefined)])
        if (version !== undefined && isPurged(version)) this.#newest.delete(version.key);
    this.#history.purge(isPurged);
    this.setErasures(this.#erasures.slice(due.length));
  }

  /** Keeps the changes from a revision on for `reader`, despite compactions and the limit. Infinity ends that. */
  holdHistory(revision: number): void {
    const isReleased = revision > this.#history.heldRevision;
    this.#history.heldRevision = revision;
    if (isReleased) this.compact(this.#compactRevision);
  }

  /** For an import, before the first change of the key: sets a key without history, or removes it if the version is a tombstone. */
  adopt(version: Version): void {
    const { key, lease } = version;
    const before = live(this.#newestOf(key));
    const added = Number(!isTombstone(version)) - Number(before !== undefined);
    this.#keyCount += added;
    this.#versionCount += added;
    this.#liveBytes += liveBytesOf(version) - liveBytesOf(before);
    this.sizeObserver?.onChange(version, before);
    if (before !== undefined) this.#sum.subtract(before);
    if (before?.lease !== undefined) this.leases.detach(before.lease, key);
    if (!isTombstone(version)) this.#sum.add(version);
    if (lease !== undefined) this.leases.attach(lease, key);
    this.#newest.set(key, version);
    if (this.#unstored !== undefined) this.#unstored.adopt(version);
    else if (isTombstone(version)) this.#newest.delete(key);
  }

  /** The revision of the last change of a key, which can be a deletion. Replicas can differ if that is before the history. */
  changedAt(key: string): number | undefined {
    return this.#newestOf(key)?.modRevision;
  }

  /** For an import: the following changes join those of the last revision. `commit` must follow in the same turn. */
  reopen(changeCount: number): void {
    // Views keep the chunk without the new changes.
    this.#history.publish(this.#history.chunkAt(this.#revision).after(0));
    this.#unstored?.reopen({ revision: this.#revision, index: changeCount });
    this.#reader = this.#readerOf(this.stored);
    this.#revision -= 1;
    this.#changes = changeCount;
  }

  /** Raises the revision, and compacts all earlier ones. Neither memory nor snapshots depend on the size of the bump. */
  bump(revisions: number): void {
    this.#revision += revisions;
    this.#history.publish(new Chunk(this.#revision));
    this.compact(this.#revision);
  }

  /** Skips the revisions through this one, which then have no changes. Must not be called between a change and its `commit`. */
  advance(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  /**
   * Hides the following puts and deletions until `commit`, so that others can read between them: keys, counters, history and the keys
   * of leases stay as they are now. Only reads at `latest` see the changes.
   */
  beginDraft(): void {
    const { revision, versionCount, keyCount, liveBytes } = this;
    const { first, second } = this.#sum;
    const shown = { at: { revision }, sum: { first, second }, versionCount, keyCount, liveBytes };
    this.#draft = { chunk: this.#history.draft(this.#nextRevision()), shown };
    this.leases.beginDraft();
  }

  /** Completes the revision, if anything has changed. Returns the number of changes. */
  commit(): number {
    const changes = this.#changes;
    if (this.#draft !== undefined) {
      if (changes > 0) this.#history.publish(this.#draft.chunk);
      this.#draft = undefined;
      this.leases.endDraft();
    }
    if (changes === 0) return 0;
    this.#changes = 0;
    this.#revision = this.#nextRevision();
    const dropped = this.#history.dropAboveLimit();
    this.#release(dropped);
    if (dropped.length > 0) this.#compactRevision = Math.max(this.#compactRevision, this.historyRevision);
    return changes;
  }

  /**
   * Gives up what is superseded at a revision between `compactRevision` and `revision`. Costs the same for any amount of
   * history.
   */
  compact(revision: number): void {
    this.#compactRevision = revision;
    this.#release(this.#history.dropBefore(revision));
  }

  /**
   * A compaction keeps the changes of its own revision, so that a watch can start there, and with them the versions that they have
   * replaced. After a large deletion, these are all the space that the compaction was meant to free, so this drops both. The revision
   * stays readable, and the history begins after it.
   */
  dropLargeCompactedRevision(): void {
    this.#release(this.#history.dropLargeThrough(this.#compactRevision, this.#revision));
  }

  /** Raises `compactRevision` to the start of the history, if `dropLargeCompactedRevision` has left it below. */
  compactToHistory(): void {
    if (this.historyRevision <= this.#compactRevision) return;
    this.advance(this.historyRevision);
    this.compact(this.historyRevision);
  }

  /** Removes some dropped tombstones from memory. Reads and the digest do not depend on it. */
  sweep(): void {
    // A tombstone must hide the stored version until it is stored itself.
    if (this.#unstored !== undefined) return;
    for (let rest = sweepLimit; rest > 0;) {
      const tombstones = this.#dropped[0];
      if (tombstones === undefined) return;
      // A follower reaches the earlier versions of a key through its tombstone.
      if ((tombstones[0]?.modRevision ?? 0) >= this.history.neededRevision) return;
      for (; rest > 0 && tombstones.length > 0; rest -= 1) {
        const tombstone = tombstones.pop();
        this.deletedKeyBytes = Math.max(0, this.deletedKeyBytes - (tombstone?.key.length ?? 0));
        if (tombstone !== undefined && this.#newest.get(tombstone.key) === tombstone) {
          this.#newest.delete(tombstone.key);
        }
      }
      if (tombstones.length === 0) this.#dropped.shift();
    }
  }

  /** Returns an immutable view without copying versions. Must not be called between a change and its `commit`. */
  view(): StoreView {
    return viewOf({ ...this.totals(), leases: this.leases.view() }, this.frozen(), this.#history.chunks());
  }

  /** Returns a copy of the counters. */
  totals(): StoreTotals {
    const { revision, compactRevision, historyRevision, limits, versionCount, keyCount, liveBytes } = this;
    const { first, second } = this.#sum;
    return {
      revision,
      compactRevision,
      historyRevision,
      limits,
      versionCount,
      keyCount,
      liveBytes,
      sum: { first, second },
    };
  }

  /** The versions in the state file; undefined if all are in memory. */
  get stored(): StoredVersions | undefined {
    return this.#reader.stored;
  }

  /** Undefined unless the store has a state file, or one is being built. */
  get unstored(): Readonly<Unstored> | undefined {
    return this.#unstored;
  }

  /** Begins or ends keeping what a state file that is built from the present view will lack. */
  trackUnstored(isTracked: boolean): void {
    this.#unstored = isTracked ? new Unstored() : undefined;
    this.#unstored?.beginCommit();
    this.#history.keepDropped(isTracked);
  }

  /** Releases the versions that a state file has received, and reads them from there. Must not be called during a draft. */
  evict(stored: StoredVersions): void {
    const { unstored, newest } = this.#unstored?.remainder ?? emptyRemainder();
    this.#unstored = unstored;
    this.#history.evict(stored.progress.revision, storedChangeCount(stored, unstored.reopened));
    this.#dropped.length = 0;
    this.#newest = newest;
    this.#read(stored, [
      ...stored.deletions.map(({ record }) => new RangeDeletion(record, this)),
      ...this.#deletions.filter(({ record }) => record.revision > stored.progress.revision),
    ]);
    stored.neededRevision = () =>
      Math.min(this.history.neededRevision, this.#deletions[0]?.record.revision ?? Infinity);
    this.leases.resetKeys(newest.values(), function* (id): Generator<string> {
      for (const key of stored.leasedKeys(id)) if (!newest.has(key)) yield key;
    });
  }

  #nextRevision(): number {
    return this.lane === undefined ? this.#revision + 1 : nextInLane(this.#revision, this.lane);
  }

  #read(stored: StoredVersions | undefined, deletions: readonly RangeDeletion[]): void {
    this.#deletions = deletions;
    this.#reader = this.#readerOf(stored);
    this.leases.isAttached = deletions.length === 0 ? undefined : (key, id) => this.#isAttached(key, id);
  }

  #isAttached(key: string, id: LeaseId | undefined): boolean {
    if (!this.#deletions.some(({ record }) => contains(record.range, key))) return true;
    const lease = this.get(key)?.lease;
    return lease !== undefined && lease === (id ?? lease);
  }

  #readerOf(stored: StoredVersions | undefined): VersionReader {
    return new VersionReader(
      {
        newest: this.#newest,
        chunks: () => this.#history.inMemory,
        draft: () => this.#draft?.chunk,
        deletions: this.#deletions,
        erasures: this.#erasures,
        reopened: this.#unstored?.reopened,
      },
      stored,
    );
  }

  #newestOf(key: string): Version | undefined {
    return this.#reader.afterDeletions(this.#newest.get(key) ?? this.#reader.stored?.newest(key));
  }

  #change(
    newest: Version | undefined,
    key: HashedBytes,
    value: HashedBytes | undefined,
    createRevision: number,
    version: number,
    lease: LeaseId | undefined,
    origin?: Origin,
  ): Version {
    const revision = this.#nextRevision();
    const draft = this.#draft?.chunk;
    if (this.#changes === 0 && draft === undefined) this.#history.begin(revision);
    const name = newest === undefined ? key.text : newest.key;
    const kept = value === undefined ? live(newest) : undefined;
    const bytes = value ?? (kept === undefined ? noBytes : valueOf(kept));
    let change = withOrigin(
      versionOf(name, key, bytes, createRevision, revision, this.#changes, version, lease),
      origin,
    );
    if (kept?.valueBytes !== undefined && this.stored) change = new InheritedVersion(change, this.stored);
    this.#count(change, newest);
    (draft ?? this.#history).add(change, newest);
    const leaseBefore = newest?.lease;
    this.#unstored?.add(change, newest);
    // The key of a stored version is not attached in memory yet.
    if (leaseBefore !== lease || this.#unstored !== undefined) {
      if (leaseBefore !== undefined) this.leases.detach(leaseBefore, name);
      if (lease !== undefined) this.leases.attach(lease, name);
    }
    return change;
  }

  #count(change: Version, superseded: Version | undefined): void {
    this.#changes += 1;
    this.changedBytes += costOfChange(change.key.length, valueBytesOf(change));
    this.#versionCount += 1;
    this.#liveBytes += liveBytesOf(change) - liveBytesOf(superseded);
    this.sizeObserver?.onChange(change, superseded);
    this.#sum.add(change);
  }

  #release(chunks: readonly Chunk[]): void {
    for (const { released, releasedVersions, tombstones, bytes } of chunks) {
      this.stored?.countCompacted(this.historyRevision, bytes);
      this.#sum.subtract(released);
      this.#versionCount -= releasedVersions;
      if (tombstones.length > 0) this.#dropped.push(tombstones);
    }
  }
}

export const emptyStore = (limits: HistoryLimits): VersionedStore =>
  new VersionedStore({
    ...initialCounters,
    newest: emptyTree(),
    history: new History(initialCounters.historyRevision, limits),
    leases: new Leases(),
    keyCount: 0,
    liveBytes: 0,
    versionCount: 0,
    sum: new HashSum(),
  });
