import { Listeners } from '../../runtime/events.js';
import { HashSum } from '../../runtime/hash.js';
import { isTombstone, live, type Version } from './version.js';

/** Part of the replicated state, because replicas must compact alike. */
export interface HistoryLimits {
  /** Above it, the oldest chunks are dropped. */
  readonly historyBytes: number;
  /** A chunk ends with the revision that reaches this limit, or `chunkLimitChanges`. */
  readonly chunkBytes: number;
}

const chunkLimitChanges = 1024;

/** Approximate memory of a change, and of a superseded version without its value. */
const changeBytes = 24;
const versionBytes = 136;

/** More revisions than 256 MiB of history can have, because each has at least one change. */
export const historyLimitRevisions = 2 ** 24;

/** A change of a key, with the version that it replaced; undefined if the key did not exist, or if that version is compacted. */
export interface StoreEvent {
  readonly change: Version;
  readonly before: Version | undefined;
}

/** Changes of consecutive revisions, which are given up together. */
export class Chunk {
  /** In order of revision and index. */
  readonly changes: Version[] = [];
  /** The preceding version of each changed key, which may be a tombstone. */
  readonly superseded: (Version | undefined)[] = [];
  readonly tombstones: Version[] = [];
  /** What the state loses with this chunk: the versions superseded in it, and its tombstones. */
  readonly released = new HashSum();
  releasedVersions = 0;
  bytes = 0;
  /** Approximate memory that the puts of this chunk have added to the store. Not part of the replicated state. */
  writtenBytes = 0;

  constructor(readonly firstRevision: number) {}

  add(change: Version, superseded: Version | undefined): void {
    this.changes.push(change);
    this.superseded.push(superseded);
    this.bytes += changeBytes;
    // A superseded tombstone was released with its own chunk, or will be.
    const before = live(superseded);
    if (before !== undefined) this.#release(before);
    if (isTombstone(change)) {
      this.tombstones.push(change);
      this.#release(change);
    } else this.writtenBytes += changeBytes + versionBytes + change.key.length + change.value.length;
  }

  #release(version: Version): void {
    this.released.add(version);
    this.releasedVersions += 1;
    this.bytes += versionBytes + version.value.length;
  }
}

/** Number of items for which `isBefore` holds. They come first. */
function countBefore<Item>(items: readonly Item[], isBefore: (item: Item) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const item = items[middle];
    if (item !== undefined && isBefore(item)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The preceding version of the same key, also if it is a tombstone. Undefined if there is none or it is compacted. */
export function versionBefore(
  chunks: readonly Chunk[],
  { modRevision, index }: Version,
): Version | undefined {
  const chunk = chunks[countBefore(chunks, (one) => one.firstRevision <= modRevision) - 1];
  return chunk?.superseded[countBefore(chunk.changes, (change) => change.modRevision < modRevision) + index];
}

/** The changes of consecutive chunks; see `VersionedStore.changes`. */
export function* changesIn(
  chunks: readonly Chunk[],
  revision: number,
  skipped: number,
  compactRevision: number,
): Generator<StoreEvent> {
  let next = Math.max(0, countBefore(chunks, ({ firstRevision }) => firstRevision <= revision) - 1);
  let position =
    countBefore(chunks[next]?.changes ?? [], ({ modRevision }) => modRevision < revision) + skipped;
  for (let chunk = chunks[next]; chunk !== undefined; chunk = chunks[next]) {
    for (let change = chunk.changes[position]; change !== undefined; change = chunk.changes[position]) {
      const isCompacted = change.modRevision <= compactRevision;
      yield { change, before: isCompacted ? undefined : live(chunk.superseded[position]) };
      position += 1;
    }
    next += 1;
    position = 0;
  }
}

/** What a reader needs to follow a history beyond its compactions. */
export type FollowedHistory = Pick<History, 'firstRevision' | 'dropped' | 'chunks' | 'changes' | 'before'>;

/**
 * The changes of all revisions from `firstRevision` on. Only chunks refer to superseded versions. So dropping a chunk frees
 * their memory, and a view that holds the chunk keeps them.
 */
export class History {
  /** Emits the chunks that have left the history. A listener may keep them, but cannot change what is dropped (R13). */
  readonly dropped = new Listeners<[chunks: readonly Chunk[]]>();
  readonly #chunks: Chunk[];
  #last: Chunk;
  #bytes = 0;

  constructor(
    firstRevision: number,
    private currentLimits: HistoryLimits,
  ) {
    this.#last = new Chunk(firstRevision);
    this.#chunks = [this.#last];
  }

  get firstRevision(): number {
    return (this.#chunks[0] ?? this.#last).firstRevision;
  }

  /** Approximate memory of the history. */
  get bytes(): number {
    return this.#bytes;
  }

  get limits(): HistoryLimits {
    return this.currentLimits;
  }

  /** Does not lower the limit. */
  raiseLimit(historyBytes: number): void {
    if (historyBytes > this.currentLimits.historyBytes)
      this.currentLimits = { ...this.currentLimits, historyBytes };
  }

  /** A lower limit takes effect with the next `dropAboveLimit`. */
  setLimit(historyBytes: number): void {
    this.currentLimits = { ...this.currentLimits, historyBytes };
  }

  /** Must be called before the first change of each revision. */
  begin(revision: number): void {
    if (this.#hasRoom) return;
    this.#last = new Chunk(revision);
    this.#chunks.push(this.#last);
  }

  /** Returns a chunk for the changes of the next revision, which is not part of the history before `publish`. Replaces `begin` and `add`. */
  draft(revision: number): Chunk {
    if (!this.#hasRoom) return new Chunk(revision);
    const { firstRevision, changes, superseded } = this.#last;
    const copy = new Chunk(firstRevision);
    for (const [position, change] of changes.entries()) copy.add(change, superseded[position]);
    return copy;
  }

  publish(draft: Chunk): void {
    if (draft.firstRevision === this.#last.firstRevision) {
      this.#chunks.pop();
      this.#bytes -= this.#last.bytes;
    }
    this.#last = draft;
    this.#chunks.push(draft);
    this.#bytes += draft.bytes;
  }

  get #hasRoom(): boolean {
    const { changes, bytes } = this.#last;
    return changes.length < chunkLimitChanges && bytes < this.currentLimits.chunkBytes;
  }

  add(change: Version, superseded: Version | undefined): void {
    const chunk = this.#last;
    const bytesBefore = chunk.bytes;
    chunk.add(change, superseded);
    this.#bytes += chunk.bytes - bytesBefore;
  }

  /** See `versionBefore`. */
  before(version: Version): Version | undefined {
    return versionBefore(this.#chunks, version);
  }

  /** See `VersionedStore.changes`. */
  changes(revision: number, skipped: number, compactRevision: number): Generator<StoreEvent> {
    return changesIn(this.#chunks, revision, skipped, compactRevision);
  }

  /** Removes the chunks that end before `revision`, oldest first. */
  dropBefore(revision: number): Chunk[] {
    return this.#drop(countBefore(this.#chunks, (chunk) => chunk.firstRevision <= revision) - 1);
  }

  /** Removes as many chunks as the limit requires, but never the last one. */
  dropAboveLimit(): Chunk[] {
    const limitBytes = this.currentLimits.historyBytes;
    if (this.#bytes <= limitBytes) return noChunks;
    let count = 0;
    for (let bytes = this.#bytes; bytes > limitBytes && count < this.#chunks.length - 1; count += 1)
      bytes -= this.#chunks[count]?.bytes ?? 0;
    return this.#drop(count);
  }

  /** The present chunks. The last one may still grow. */
  chunks(): readonly Chunk[] {
    return [...this.#chunks];
  }

  #drop(count: number): Chunk[] {
    if (count <= 0) return noChunks;
    const dropped = this.#chunks.splice(0, count);
    for (const { bytes } of dropped) this.#bytes -= bytes;
    this.dropped.emit(dropped);
    return dropped;
  }
}

const noChunks: Chunk[] = [];
