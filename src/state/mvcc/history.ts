import { countBefore } from '../../runtime/binary-search.js';
import { Listeners } from '../../runtime/events.js';
import { Chunk } from './chunk.js';
import type { Version } from './version.js';

export type { StoreEvent } from './chunk.js';

/** Part of the replicated state, because replicas must compact alike. */
export interface HistoryLimits {
  /** Above it, the oldest chunks are dropped. */
  readonly historyBytes: number;
  /** A chunk ends with the revision that reaches this limit, or `chunkLimitChanges`. */
  readonly chunkBytes: number;
}

/** The value of `historyBytes` with which only a compaction drops history. */
export const untilCompacted = Number.MAX_SAFE_INTEGER;

/** The value of `historyBytes` with which the limit follows the free part of the quota; see `trimHistory` in parts/limits.ts. */
export const whileQuotaAllows = untilCompacted - 1;

/** Part of the state version. Only a revision that deletes or replaces many values takes a chunk above this size. */
const largeChunkBytes = 4 * 2 ** 20;

/**
 * The changes of all revisions from `firstRevision` on. Only chunks refer to superseded versions. So dropping a chunk frees
 * their memory, and a view that holds the chunk keeps them.
 */
export class History {
  /** Emits the chunks that have left the history. A listener may keep them, but cannot change what is dropped (R13). */
  readonly dropped = new Listeners<[chunks: readonly Chunk[]]>();
  readonly #chunks: Chunk[];
  #inMemory: Chunk[];
  #last: Chunk;
  #bytes = 0;
  /** The changes from this revision on are not dropped. */
  heldRevision = Infinity;

  constructor(
    firstRevision: number,
    private currentLimits: HistoryLimits,
    chunks = [new Chunk(firstRevision)],
  ) {
    this.#last = chunks.at(-1) ?? new Chunk(firstRevision);
    this.#inMemory = this.#chunks = chunks;
    for (const { bytes } of chunks) this.#bytes += bytes;
  }

  get firstRevision(): number {
    return (this.#chunks[0] ?? this.#last).firstRevision;
  }

  /** Approximate memory of the history. */
  get bytes(): number {
    return this.#bytes;
  }

  /** What counts against the quota. The oldest chunk does not, because no compaction can drop the only one. */
  get quotaBytes(): number {
    return this.currentLimits.historyBytes === untilCompacted
      ? this.#bytes - (this.#chunks[0]?.bytes ?? 0)
      : 0;
  }

  /** The chunks with changes that the state file lacks, and the last one. */
  get inMemory(): readonly Chunk[] {
    return this.#inMemory;
  }

  /** From now on, dropped chunks stay in `inMemory` until `evict`, because the state file needs their changes. */
  keepDropped(isKept: boolean): void {
    this.#inMemory = isKept ? [...this.#inMemory] : this.#chunks;
  }

  /** Releases the changes through the first `changeCount` of a revision. Readers that hold the chunks keep them. */
  evict(revision: number, changeCount: number): void {
    const rest = this.#inMemory.map((chunk) => {
      if (chunk.firstRevision > revision || chunk.changes.length === 0) return chunk;
      const copy = chunk.after(revision, changeCount);
      const position = countBefore(this.#chunks, (other) => other.firstRevision < chunk.firstRevision);
      if (this.#chunks[position] === chunk) this.#chunks[position] = copy;
      return copy;
    });
    this.#last = rest.at(-1) ?? this.#last;
    // A deferred deletion leaves no changes in its chunk, but the next commit must store its counters.
    this.#inMemory = rest.filter(
      (chunk, position) =>
        chunk.changes.length > 0 || (rest[position + 1]?.firstRevision ?? Infinity) > revision + 1,
    );
  }

  get limits(): HistoryLimits {
    return this.currentLimits;
  }

  /** Does not lower the limit. */
  raiseLimit(historyBytes: number): void {
    if (historyBytes > this.currentLimits.historyBytes)
      this.currentLimits = { ...this.currentLimits, historyBytes };
  }

  /** A lower limit takes effect with the next `dropAboveLimit`. A history that clients compact never gets a fixed limit again. */
  setLimit(historyBytes: number): void {
    if (this.currentLimits.historyBytes >= whileQuotaAllows && historyBytes < whileQuotaAllows) return;
    this.currentLimits = { ...this.currentLimits, historyBytes };
  }

  /** Must be called before the first change of each revision. */
  begin(revision: number): void {
    if (!this.#hasRoom()) this.publish(new Chunk(revision));
  }

  /** Returns a chunk for the changes of the next revision, which is not part of the history before `publish`. Replaces `begin` and `add`. */
  draft(revision: number): Chunk {
    return this.#hasRoom() ? this.#last.after(0) : new Chunk(revision);
  }

  publish(draft: Chunk): void {
    if (draft.firstRevision === this.#last.firstRevision) {
      this.#chunks.pop();
      if (this.#inMemory !== this.#chunks) this.#inMemory.pop();
      this.#bytes -= this.#last.bytes;
    }
    this.#last = draft;
    this.#chunks.push(draft);
    if (this.#inMemory !== this.#chunks) this.#inMemory.push(draft);
    this.#bytes += draft.bytes;
  }

  #hasRoom(): boolean {
    return this.#last.hasRoom(this.currentLimits.chunkBytes);
  }

  add(change: Version, superseded: Version | undefined): void {
    const chunk = this.#last;
    const bytesBefore = chunk.bytes;
    chunk.add(change, superseded);
    this.#bytes += chunk.bytes - bytesBefore;
  }

  /** Removes the chunks that end before `revision`, oldest first. */
  dropBefore(revision: number): Chunk[] {
    const kept = Math.min(revision, this.heldRevision);
    return this.#drop(countBefore(this.#chunks, (chunk) => chunk.firstRevision <= kept) - 1);
  }

  /**
   * Removes the oldest chunk if it is large and ends with a revision, which `dropBefore` keeps.
   * @param lastRevision of the store
   */
  dropLargeThrough(revision: number, lastRevision: number): Chunk[] {
    const [oldest, next] = this.#chunks;
    const end = next?.firstRevision ?? lastRevision + 1;
    if ((oldest?.bytes ?? 0) <= largeChunkBytes || end > revision + 1) return noChunks;
    if (next === undefined) this.publish(new Chunk(end));
    return this.dropBefore(end);
  }

  /** Removes as many chunks as the limit requires, but never the last one. */
  dropAboveLimit(limitBytes: number): Chunk[] {
    if (this.#bytes <= limitBytes) return noChunks;
    let count = 0;
    for (
      let bytes = this.#bytes;
      bytes > limitBytes && (this.#chunks[count + 1]?.firstRevision ?? Infinity) < this.heldRevision;
      count += 1
    )
      bytes -= this.#chunks[count]?.bytes ?? 0;
    return this.#drop(count);
  }

  /** @param revision at least `firstRevision` */
  chunkAt(revision: number): Chunk {
    return this.#chunks[positionOf(this.#chunks, revision)] ?? this.#last;
  }

  /** Takes what erased changes have counted out of their chunk. */
  uncount(share: Chunk): void {
    this.#replace(this.chunkAt(share.firstRevision).without(share));
    this.#bytes -= share.bytes;
  }

  /** Forgets some versions. Readers that hold the chunks keep them. */
  purge(isPurged: (version: Version) => boolean): void {
    for (const chunk of this.chunks()) this.#replace(chunk.purged(isPurged));
  }

  #replace(chunk: Chunk): void {
    const { firstRevision } = chunk;
    for (const chunks of [this.#chunks, this.#inMemory]) {
      const position = positionOf(chunks, firstRevision);
      if (chunks[position]?.firstRevision === firstRevision) chunks[position] = chunk;
    }
    if (this.#last.firstRevision === firstRevision) this.#last = chunk;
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

const positionOf = (chunks: readonly Chunk[], revision: number): number =>
  countBefore(chunks, ({ firstRevision }) => firstRevision <= revision) - 1;
