import sortedBTree from 'sorted-btree';
import { HashSum, type Hash64 } from '../../runtime/hash.js';
import { hashesOutside, type ContentHash } from './content-hash.js';
import {
  History,
  versionBefore,
  type Chunk,
  type FollowedHistory,
  type HistoryLimits,
  type StoreEvent,
} from './history.js';
import { endOf, type KeyRange } from './key-range.js';
import { Leases, type LeasesView } from './leases.js';
import {
  hashBytes,
  isTombstone,
  live,
  liveBytesOf,
  noBytes,
  versionOf,
  type HashedBytes,
  type LeaseId,
  type Version,
} from './version.js';

/** A point in the order of all changes: behind the first `index` changes of a revision. Default: behind all of them. */
export interface Position {
  readonly revision: number;
  readonly index?: number;
}

/** Covered by the digest of the state (R13), like the sums below. */
export interface StoreRevisions {
  /** Of the last change; 1 before the first one. */
  readonly revision: number;
  /** Reads below this revision are refused. */
  readonly compactRevision: number;
  /** All changes from this revision on are kept. At most `compactRevision`, because history is dropped in chunks. */
  readonly historyRevision: number;
  readonly limits: HistoryLimits;
}

export interface StoreCounters extends StoreRevisions {
  /** Number of kept versions and tombstones. */
  readonly versionCount: number;
  /** Sum of their hashes. */
  readonly sum: Hash64;
  readonly leases: Pick<LeasesView, 'size' | 'sum' | 'lastRenewal'>;
}

/** An immutable view of everything that is kept. */
export interface StoreView extends StoreCounters {
  readonly leases: LeasesView;
  /** The newest version of each key, in order of their keys. Contains tombstones. */
  newest(): Iterable<Version>;
  /** Kept versions that are not the newest of their keys, in the order in which they were superseded. */
  superseded(): Iterable<Version>;
}

export const initialCounters = { revision: 1, compactRevision: 0, historyRevision: 0 } as const;

export type Tree = sortedBTree.default<string, Version>;

export const compareKeys = (one: string, other: string): number => (one < other ? -1 : one > other ? 1 : 0);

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

type FindBefore = (version: Version) => Version | undefined;

/** The newest version of a key that is visible at a position. Can be a tombstone. */
function visibleAt(
  at: Position | undefined,
  newest: Version | undefined,
  before: FindBefore,
): Version | undefined {
  if (at === undefined) return newest;
  const { revision, index = Infinity } = at;
  let version = newest;
  while (
    version !== undefined &&
    (version.modRevision > revision || (version.modRevision === revision && version.index >= index))
  ) {
    version = before(version);
  }
  return version;
}

function* versionsIn(
  range: KeyRange,
  at: Position | undefined,
  tree: Tree,
  before: FindBefore,
): Generator<Version> {
  const end = endOf(range);
  for (const [key, newest] of tree.entries(range.key)) {
    if (end !== undefined && key >= end) return;
    const version = live(visibleAt(at, newest, before));
    if (version !== undefined) yield version;
  }
}

const isKept = (version: Version, historyRevision: number): boolean =>
  !isTombstone(version) || version.modRevision >= historyRevision;

function* newestIn(tree: Tree, historyRevision: number): Generator<Version> {
  for (const version of tree.values()) if (isKept(version, historyRevision)) yield version;
}

function* supersededIn(
  chunks: readonly Chunk[],
  historyRevision: number,
  revision: number,
): Generator<Version> {
  for (const { changes, superseded } of chunks) {
    for (let position = 0; position < superseded.length; position += 1) {
      if ((changes[position]?.modRevision ?? Infinity) > revision) return;
      const version = superseded[position];
      if (version !== undefined && isKept(version, historyRevision)) yield version;
    }
  }
}

/**
 * Keys with all of their versions since the last compaction. Changes belong to the next revision, which `commit` completes.
 * Deterministic: the same calls produce the same revisions, compactions and sums.
 */
export class VersionedStore implements StoreCounters {
  readonly leases: Leases;
  readonly #newest: Tree;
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
    this.#revision = restored.revision;
    this.#compactRevision = restored.compactRevision;
    this.#keyCount = restored.keyCount;
    this.#liveBytes = restored.liveBytes;
    this.#versionCount = restored.versionCount;
    this.#sum.add(restored.sum);
  }

  get revision(): number {
    return this.#revision;
  }

  get compactRevision(): number {
    return this.#compactRevision;
  }

  get history(): FollowedHistory {
    return this.#history;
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
    return live(visibleAt(at, this.#newest.get(key), this.#before));
  }

  /** Returns the versions of all keys in a range, in order of their keys. The store must not change meanwhile. */
  range(range: KeyRange, at: Position | undefined = this.#draft?.shown.at): Generator<Version> {
    return versionsIn(range, at, this.#newest, this.#before);
  }

  /** Returns the newest version of each key in a range, also tombstones and the changes of a draft. The store must not change meanwhile. */
  *newest(range: KeyRange): Generator<Version> {
    const end = endOf(range);
    for (const version of this.#newest.values(range.key)) {
      if (end !== undefined && version.key >= end) return;
      yield version;
    }
  }

  /** Returns a function that reads as `range` does, and goes on reading the present versions when the store changes. */
  frozenRange(): (range: KeyRange, at: Position) => Generator<Version> {
    const newest = this.#newest.clone();
    const chunks = this.#history.chunks().concat(this.#draft?.chunk ?? []);
    return (range, at) => versionsIn(range, at, newest, (version) => versionBefore(chunks, version));
  }

  /**
   * Returns the changes from a revision on, in order. The store must not change meanwhile.
   * @param revision at least `historyRevision`
   * @param skipped leaves out this many changes of the revision
   */
  changes(revision: number, skipped = 0): Generator<StoreEvent> {
    return this.#history.changes(revision, skipped, this.#compactRevision);
  }

  /** Hashes what a read at `revision` can see. The result does not depend on compactions, or on how much history is kept. */
  contentAt(revision: number): ContentHash {
    const { first, second } = this.sum;
    const chunks = this.#history.chunks();
    return {
      kept: { first, second },
      others: hashesOutside(chunks, revision, this.#revision),
    };
  }

  put(key: HashedBytes, value: HashedBytes, lease?: LeaseId): void {
    const newest = this.#newest.get(key.text);
    const before = live(newest);
    if (before === undefined) this.#keyCount += 1;
    const createRevision = before === undefined ? this.#revision + 1 : before.createRevision;
    const version = before === undefined ? 1 : before.version + 1;
    this.#newest.set(key.text, this.#change(newest, key, value, createRevision, version, lease));
  }

  /** Deletes all keys in a range, in their order. */
  delete(range: KeyRange): void {
    for (const version of [...this.range(range, latest)]) this.deleteVersion(version);
  }

  /** Deletes the key of a version that is its newest one, and no tombstone. */
  deleteVersion(version: Version): void {
    const { key } = version;
    this.#newest.set(key, this.#change(version, hashBytes(key), noBytes, 0, 0, undefined));
    this.#keyCount -= 1;
  }

  /** For an import, before the first change: sets a key without history, or removes it if the version is a tombstone. */
  adopt(version: Version): void {
    const { key, lease } = version;
    const before = this.#newest.get(key);
    const added = Number(!isTombstone(version)) - Number(before !== undefined);
    this.#keyCount += added;
    this.#versionCount += added;
    this.#liveBytes += liveBytesOf(version) - liveBytesOf(before);
    if (before !== undefined) {
      this.#sum.subtract(before);
      this.#newest.delete(key);
      if (before.lease !== undefined) this.leases.detach(before.lease, key);
    }
    if (isTombstone(version)) return;
    this.#sum.add(version);
    this.#newest.set(key, version);
    if (lease !== undefined) this.leases.attach(lease, key);
  }

  /** For an import whose source has no change in the revision at which it was compacted. */
  skipToCompaction(): void {
    this.#revision = Math.max(this.#revision, this.#compactRevision);
  }

  /**
   * Hides the following puts and deletions until `commit`, so that others can read between them: keys, counters, history and the keys
   * of leases stay as they are now. Only reads at `latest` see the changes.
   */
  beginDraft(): void {
    const { revision, versionCount, keyCount, liveBytes } = this;
    const { first, second } = this.#sum;
    const shown = { at: { revision }, sum: { first, second }, versionCount, keyCount, liveBytes };
    this.#draft = { chunk: this.#history.draft(revision + 1), shown };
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
    this.#revision += 1;
    this.#release(this.#history.dropAboveLimit());
    this.#compactRevision = Math.max(this.#compactRevision, this.historyRevision);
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

  /** Removes some dropped tombstones from memory. Reads and the digest do not depend on it. */
  sweep(): void {
    for (let rest = sweepLimit; rest > 0;) {
      const tombstones = this.#dropped.at(-1);
      if (tombstones === undefined) return;
      for (; rest > 0 && tombstones.length > 0; rest -= 1) {
        const tombstone = tombstones.pop();
        if (tombstone !== undefined && this.#newest.get(tombstone.key) === tombstone) {
          this.#newest.delete(tombstone.key);
        }
      }
      if (tombstones.length === 0) this.#dropped.pop();
    }
  }

  /** Returns an immutable view without copying versions. Must not be called between a change and its `commit`. */
  view(): StoreView {
    const { revision, compactRevision, historyRevision, limits, versionCount } = this;
    const { first, second } = this.#sum;
    const newest = this.#newest.clone();
    const chunks = this.#history.chunks();
    return {
      ...{ revision, compactRevision, historyRevision, limits, versionCount, sum: { first, second } },
      leases: this.leases.view(),
      newest: () => newestIn(newest, historyRevision),
      superseded: () => supersededIn(chunks, historyRevision, revision),
    };
  }

  readonly #before = (version: Version): Version | undefined =>
    this.#draft !== undefined && version.modRevision > this.#revision
      ? versionBefore([this.#draft.chunk], version)
      : this.#history.before(version);

  #change(
    newest: Version | undefined,
    key: HashedBytes,
    value: HashedBytes,
    createRevision: number,
    version: number,
    lease: LeaseId | undefined,
  ): Version {
    const revision = this.#revision + 1;
    const draft = this.#draft?.chunk;
    if (this.#changes === 0 && draft === undefined) this.#history.begin(revision);
    const name = newest === undefined ? key.text : newest.key;
    const change = versionOf(name, key, value, createRevision, revision, this.#changes, version, lease);
    this.#changes += 1;
    this.#versionCount += 1;
    this.#liveBytes += liveBytesOf(change) - liveBytesOf(newest);
    this.#sum.add(change);
    (draft ?? this.#history).add(change, newest);
    const leaseBefore = newest?.lease;
    if (leaseBefore !== lease) {
      if (leaseBefore !== undefined) this.leases.detach(leaseBefore, name);
      if (lease !== undefined) this.leases.attach(lease, name);
    }
    return change;
  }

  #release(chunks: readonly Chunk[]): void {
    for (const { released, releasedVersions, tombstones } of chunks) {
      this.#sum.subtract(released);
      this.#versionCount -= releasedVersions;
      if (tombstones.length > 0) this.#dropped.push(tombstones);
    }
  }
}

export const emptyStore = (limits: HistoryLimits): VersionedStore =>
  new VersionedStore({
    ...initialCounters,
    newest: new sortedBTree.default<string, Version>(undefined, compareKeys),
    history: new History(initialCounters.historyRevision, limits),
    leases: new Leases(),
    keyCount: 0,
    liveBytes: 0,
    versionCount: 0,
    sum: new HashSum(),
  });
