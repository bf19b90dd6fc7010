/**
 * The replicated rules of the key/value store: how a change gets its revision, what it adds to the counters and to the sum of hashes, and
 * when history is dropped. The digest covers these, so every method that is no read must run on all replicas, at the same point of the
 * log (R13). Where the versions are kept, and when their space is freed, differs between replicas and belongs to disk/backend.ts.
 */

import { HashSum, type Hash64 } from '../../runtime/hash.js';
import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import { Chunk, costOfChange, type StoreEvent } from './chunk.js';
import { StoreBackend, type Backend, type RestoredVersions } from './disk/backend.js';
import { ErasedKeys, firstKeysToErase } from './erased-keys.js';
import { History, type HistoryLimits } from './history.js';
import { compareKeys, type KeyRange } from './key-range.js';
import { nextInLane } from './lanes.js';
import { Leases } from './leases.js';
import { emptyTree, type Position } from './reader.js';
import { totalsOf, viewOf, type StoreCounters, type StoreView } from './view.js';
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

/** A store restored from a snapshot or from an earlier state version. */
export interface RestoredStore extends RestoredVersions {
  readonly revision: number;
  readonly compactRevision: number;
  readonly leases: Leases;
  readonly keyCount: number;
  readonly liveBytes: number;
  readonly versionCount: number;
  readonly sum: Hash64;
}

/** Sees every change of `keyCount` and `liveBytes`, also those of a draft. Either version can be a tombstone. */
export interface SizeObserver {
  onChange(change: Version, superseded: Version | undefined): void;
}

/** Stands for the lease that a key has before a put, if it has one. */
export const presentLease = Symbol('the present lease');

/** The position that includes the changes of a draft. */
export const latest: Position = { revision: Infinity };

/** The origin of the tombstone of a key that has moved to another group. It hides the old versions from every read, should the key return. */
export const movedAway: Origin = { revision: 0, isFirst: false };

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

/** Keys with all of their versions since the last compaction. */
export class VersionedStore implements StoreCounters {
  readonly leases: Leases;
  /** Undefined if revisions are consecutive. */
  lane: number | undefined;
  /** The sum of `costOfChange` since the owner has reset it. Deferred deletions count too, so it is the same on all replicas. */
  changedBytes = 0;
  sizeObserver: SizeObserver | undefined;
  /** Sees each put and deletion in the order of its revision, also a deferred one. */
  changeObserver: { onChange(change: Version): void } | undefined;
  readonly #backend: StoreBackend;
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

  constructor(restored: RestoredStore) {
    this.leases = restored.leases;
    this.#history = restored.history;
    this.#revision = restored.revision;
    this.#compactRevision = restored.compactRevision;
    this.#keyCount = restored.keyCount;
    this.#liveBytes = restored.liveBytes;
    this.#versionCount = restored.versionCount;
    this.#sum.add(restored.sum);
    this.#backend = new StoreBackend(this, restored, () => this.#draft?.chunk);
  }

  get backend(): Backend {
    return this.#backend;
  }

  // Counters and reads.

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

  /** Returns the version of a key, now or at a position that is not compacted. */
  get(key: string, at: Position | undefined = this.#draft?.shown.at): Version | undefined {
    return live(this.#backend.reader.visibleAt(at, this.#backend.newest(key)));
  }

  /** Returns the versions of all keys in a range, in order of their keys. The store must not change meanwhile. */
  range(range: KeyRange, at: Position | undefined = this.#draft?.shown.at): Generator<Version> {
    return this.#backend.reader.range(range, at);
  }

  /**
   * Returns the changes from a revision on, in order. The store must not change meanwhile.
   * @param revision at least `historyRevision`
   * @param skipped leaves out this many changes of the revision
   */
  changes(revision: number, skipped = 0): Generator<StoreEvent> {
    return this.#backend.reader.changes(revision, skipped, this.#compactRevision);
  }

  /** Returns an immutable view without copying versions. Must not be called between a change and its `commit`. */
  view(): StoreView {
    return viewOf(
      { ...totalsOf(this), leases: this.leases.view() },
      this.#backend.frozen(),
      this.#history.chunks(),
    );
  }

  // Writes. They belong to the next revision, which `commit` completes.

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

  /** @param value undefined if the key keeps its value */
  put(key: HashedBytes, value: HashedBytes | undefined, lease?: LeaseId | typeof presentLease): void {
    const newest = this.#backend.newest(key.text);
    const before = live(newest);
    if (before === undefined) this.#keyCount += 1;
    const createRevision = before === undefined ? this.#nextRevision() : before.createRevision;
    const version = before === undefined ? 1 : before.version + 1;
    this.#change(newest, key, value, createRevision, version, lease === presentLease ? before?.lease : lease);
  }

  /** Deletes the key of a version that is its newest one, and no tombstone. Returns the tombstone. */
  delete(version: Version, origin?: Origin): Version {
    const tombstone = this.#change(version, hashBytes(version.key), noBytes, 0, 0, undefined, origin);
    this.#keyCount -= 1;
    return tombstone;
  }

  /** As `delete`, but the tombstone is only counted. The draft must end with `Backend.defer`. */
  countDeleted(version: Version): Version {
    const tombstone = tombstoneOf(version.key, this.#nextRevision(), this.#changes);
    this.#count(tombstone, version);
    this.#keyCount -= 1;
    this.#draft?.chunk.count(tombstone, version);
    return tombstone;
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
    this.trimHistory(this.limits.historyBytes);
    return changes;
  }

  /** Skips the revisions through this one, which then have no changes. Must not be called between a change and its `commit`. */
  advance(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
  }

  // The length of the history.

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

  /** Raises the revision, and compacts all earlier ones. Neither memory nor snapshots depend on the size of the bump. */
  bump(revisions: number): void {
    this.#revision += revisions;
    this.#history.publish(new Chunk(this.#revision));
    this.compact(this.#revision);
  }

  /** Compacts the oldest history until the rest fits into a size. The last chunk stays, and so does what a move holds. */
  trimHistory(limitBytes: number): void {
    const dropped = this.#history.dropAboveLimit(limitBytes);
    this.#release(dropped);
    if (dropped.length > 0) this.#compactRevision = Math.max(this.#compactRevision, this.historyRevision);
  }

  /** Allows a longer history from now on. */
  raiseHistoryLimit(historyBytes: number): void {
    this.#history.raiseLimit(historyBytes);
  }

  /** A lower limit takes effect with the next revision. */
  setHistoryLimit(historyBytes: number): void {
    this.#history.setLimit(historyBytes);
  }

  // Moves between groups.

  /** Keeps the changes from a revision on for a move, despite compactions and the limit. Infinity ends that. */
  holdHistory(revision: number): void {
    const isReleased = revision > this.#history.heldRevision;
    this.#history.heldRevision = revision;
    if (isReleased) this.compact(this.#compactRevision);
  }

  /** Repeats a put or a deletion of another group, at a revision that this store has reached; see `Origin`. */
  carry(
    key: HashedBytes,
    value: HashedBytes,
    { createRevision, modRevision, version }: Pick<Version, 'createRevision' | 'modRevision' | 'version'>,
    lease?: LeaseId,
  ): void {
    const newest = this.#backend.newest(key.text);
    const origin = { revision: modRevision, isFirst: live(newest) === undefined };
    if (origin.isFirst && version === 0) return;
    this.#keyCount += Number(origin.isFirst) - Number(version === 0);
    this.#change(newest, key, value, createRevision, version, lease, origin);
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
    for (const version of keys.live) keys.count(this.delete(version, movedAway), version);
    // Each version is a tombstone now, or superseded in the history, so its chunk has released it.
    for (const share of keys.shares.values()) {
      this.#history.uncount(share);
      this.#subtract(share);
    }
    if (this.commit() === 0) this.#revision = this.#nextRevision();
    const erasure = { range: { ...range, end: keys.nextKey ?? range.end }, revision: this.#revision };
    this.#backend.erase(erasure, keys.shares.keys());
    return keys.nextKey;
  }

  // Imports.

  /** Before the first change of the key: sets a key without history, or removes it if the version is a tombstone. */
  adopt(version: Version): void {
    const before = live(this.#backend.newest(version.key));
    const added = Number(!isTombstone(version)) - Number(before !== undefined);
    this.#keyCount += added;
    this.#versionCount += added;
    this.#liveBytes += liveBytesOf(version) - liveBytesOf(before);
    this.sizeObserver?.onChange(version, before);
    if (before !== undefined) this.#sum.subtract(before);
    if (!isTombstone(version)) this.#sum.add(version);
    this.#backend.adopt(version, before);
  }

  /** The following changes join those of the last revision. `commit` must follow in the same turn. */
  reopen(changeCount: number): void {
    // Views keep the chunk without the new changes.
    this.#history.publish(this.#history.chunkAt(this.#revision).after(0));
    this.#backend.reopen({ revision: this.#revision, index: changeCount });
    this.#revision -= 1;
    this.#changes = changeCount;
  }

  #nextRevision(): number {
    return this.lane === undefined ? this.#revision + 1 : nextInLane(this.#revision, this.lane);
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
    if (kept !== undefined) change = this.#backend.withStoredValue(change, kept);
    this.#count(change, newest);
    (draft ?? this.#history).add(change, newest);
    this.#backend.add(change, newest);
    return change;
  }

  #count(change: Version, superseded: Version | undefined): void {
    this.#changes += 1;
    this.changedBytes += costOfChange(change.key.length, valueBytesOf(change));
    this.#versionCount += 1;
    this.#liveBytes += liveBytesOf(change) - liveBytesOf(superseded);
    this.sizeObserver?.onChange(change, superseded);
    this.changeObserver?.onChange(change);
    this.#sum.add(change);
  }

  #release(chunks: readonly Chunk[]): void {
    for (const chunk of chunks) {
      this.#subtract(chunk);
      this.#backend.release(chunk);
    }
  }

  #subtract({ released, releasedVersions }: Chunk): void {
    this.#sum.subtract(released);
    this.#versionCount -= releasedVersions;
  }
}

/** Deletes a key if it exists. */
export function deleteKey(store: VersionedStore, key: string): void {
  const version = store.get(key, latest);
  if (version !== undefined) store.delete(version);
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
