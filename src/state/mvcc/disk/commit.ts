import { rowsOf, TableBatch } from '../../../runtime/table.js';
import { TextMap } from '../../../runtime/text-map.js';
import type { WritePace } from '../../../runtime/write-pace.js';
import { shortValueBytes, type Chunk } from '../chunk.js';
import type { Erasure } from '../erasure.js';
import { DeferredTombstone, type RangeDeletion } from '../range-deletion.js';
import { endsVersion, isTombstone, live, liveBytesOf, valueBytesOf, type Version } from '../version.js';
import type { StoreTotals } from '../view.js';
import { putCounters } from './counters.js';
import type { KeyCounts } from './key-counts.js';
import { addressOf, leasePrefix, putChunk, sections, type Place } from './layout.js';
import {
  indexedKeysOf,
  putDeletion,
  putPages,
  removeDeletion,
  type PendingDeletion,
} from './pending-deletions.js';
import { Purge, putErasures } from './purge.js';
import { deleteVersion, putVersion, StoredVersion, type Links } from './record.js';
import { SpanUpdate } from './span-update.js';
import type { FileProgress, StoredVersions } from './stored-versions.js';

/** The newest version of a key within a commit. */
interface Head extends Place {
  readonly version: Version;
  readonly shortcut: Place | undefined;
  /** A version without history is written only if nothing without history supersedes it. */
  readonly isWritten: boolean;
  /** Whether the key existed before the commit. */
  readonly existed: boolean;
}

/** The unit of `upkeepLimit`. However small a change is, a start must replay it, and its commit can hold a page of the index in memory. */
export const commitBytesPerChange = 1024;

/** A tombstone has its key in its record and in the index, and the commit keeps a third copy. */
const upkeepOf = (key: string): number => 1 + Math.floor((3 * key.length) / commitBytesPerChange);

/** What a commit writes. It is fixed at the start, so the store can change while the batch is encoded and written. */
interface CommitContent {
  readonly totals: StoreTotals;
  /** The chunks with the new changes. */
  readonly chunks: readonly Chunk[];
  /** The chunks whose counters an erasure has changed. */
  readonly recounted: readonly Chunk[];
  readonly adopted: readonly Version[];
  readonly deletions: readonly RangeDeletion[];
  readonly erasures: readonly Erasure[];
  readonly purgeable: readonly Erasure[];
}

/** Encodes the rows that bring a state file up to a revision of its store. */
export class StoreCommit {
  readonly batch: TableBatch;
  readonly #purge: Purge;
  readonly #heads = new TextMap<Head>();
  /** By revision. */
  readonly #pending = new Map<number, PendingDeletion>();
  readonly #spans: SpanUpdate | undefined;
  #earlyValues = new TableBatch();
  #pace: Pick<WritePace, 'stepBytes'> = { stepBytes: Infinity };
  #counts: KeyCounts | undefined;
  #swept: Place;
  #nextNumber: number;

  /**
   * @param upkeepLimit compacted and erased changes to delete, deferred tombstones to write, and rows of the index to read for splits, beyond the number of new changes
   * @param isSummarized see `StateVersion.hasSummarizedKeys`
   */
  constructor(
    private readonly content: CommitContent,
    private readonly stored: StoredVersions,
    private readonly upkeepLimit: number,
    private readonly isSummarized: boolean,
  ) {
    this.batch = new TableBatch(stored.table);
    this.#spans = isSummarized ? new SpanUpdate(stored, this.batch, content.totals.keyCount) : undefined;
    this.#purge = new Purge(stored, this.batch, upkeepLimit);
    for (const { record } of content.deletions)
      this.#pending.set(record.revision, { record, nextIndex: 0, indexedKeys: record.keyCount });
    for (const pending of stored.deletions) this.#pending.set(pending.record.revision, pending);
    this.#swept = stored.progress.swept;
    this.#nextNumber = stored.progress.nextNumber;
  }

  /** Fills the batch, and yields the bytes of each step. */
  *encode(pace = this.#pace): Generator<number> {
    this.#pace = pace;
    const { batch, content } = this;
    const upkeepLimit = content.chunks.reduce((sum, { changes }) => sum + changes.length, this.upkeepLimit);
    yield* this.stored.index.extendFilter(content.totals.keyCount, this.upkeepLimit);
    yield* this.#spans?.split(upkeepLimit) ?? [];
    yield* this.#sweep(upkeepLimit);
    for (const erasure of content.purgeable) yield* this.#purge.run(erasure);
    putErasures(batch, this.stored.table, this.unpurged(content.erasures));
    // The last chunk has grown meanwhile, but the loop below writes it again.
    for (const chunk of content.recounted) {
      putChunk(batch, chunk);
      yield 0;
    }
    for (const version of content.adopted) yield this.#adopt(version);
    for (const chunk of content.chunks) {
      if (chunk.firstRevision >= content.totals.historyRevision) putChunk(batch, chunk);
      for (const [position, change] of chunk.changes.entries())
        yield this.#change(change, this.#written(chunk.superseded[position]));
    }
    yield* this.#writeDeletions(upkeepLimit);
    for (const head of this.#heads.values()) yield this.#index(head);
    this.#counts = this.#spans?.finish(content.totals.keyCount + indexedKeysOf(this.#pending.values()));
    putCounters(batch, content.totals, this.#progress);
  }

  /**
   * Returns the next part of the long values that are committed before `batch`, if that part is due. A large commit needs this because it
   * holds its rows in memory three times. Any other one uses it to reach the disk in steps, because LMDB writes a transaction in one burst.
   *
   * Each part is an ordinary transaction, which LMDB makes atomic and durable. No row refers to its values until `batch` follows, so a crash
   * leaves the state of the last commit, and the replay writes the same values again.
   */
  takeEarlyValues(isLast: boolean): TableBatch | undefined {
    const values = this.#earlyValues;
    if (values.bytes <= (isLast ? 0 : Math.min(this.#pace.stepBytes, this.#usualBytes / 2))) return undefined;
    this.#earlyValues = new TableBatch();
    return values;
  }

  get #usualBytes(): number {
    return this.upkeepLimit * commitBytesPerChange;
  }

  #put(address: string, version: Version, links?: Links): void {
    // Only a change is sure to get the same address after a crash, and only a change has links.
    const isPaced = links !== undefined && this.#pace.stepBytes < Infinity;
    const values = isPaced || this.batch.bytes > 1.5 * this.#usualBytes ? this.#earlyValues : this.batch;
    putVersion(this.batch, address, version, this.isSummarized, links, values);
  }

  /** Returns the stored versions, which now include those of the batch. It must be committed. */
  complete(): StoredVersions {
    this.stored.advance(this.#progress, this.#counts, [...this.#pending.values()]);
    return this.stored;
  }

  /** Returns what is left of some erasures after this commit. */
  unpurged(erasures: readonly Erasure[]): Erasure[] {
    return erasures.flatMap((erasure) => this.#purge.rests.get(erasure) ?? erasure);
  }

  get #progress(): FileProgress {
    return {
      ...this.stored.progress,
      revision: this.content.totals.revision,
      nextNumber: this.#nextNumber,
      swept: this.#swept,
    };
  }

  /** Deletes what the changes below the floor have superseded, and their tombstones. */
  *#sweep(limitChanges: number): Generator<number> {
    const { batch, stored } = this;
    for (const [name] of rowsOf(
      stored,
      sections.chunks,
      sections.chunks + addressOf(this.content.totals.historyRevision),
    )) {
      batch.delete(name);
      yield 0;
    }
    let rest = limitChanges;
    for (const change of stored.changes(this.#swept, stored.floor - 1)) {
      this.#swept = { modRevision: change.modRevision, number: change.number };
      if (rest-- === 0) return;
      const previous = change.links?.previous;
      if (previous !== undefined) deleteVersion(batch, stored.addressOf(previous));
      if (isTombstone(change)) {
        deleteVersion(batch, stored.addressOf(change));
        const entry = stored.index.get(change.key);
        if (entry?.modRevision === change.modRevision && entry.number === change.number)
          stored.index.delete(batch, change.key);
      }
      yield change.key.length;
    }
    this.#swept = { modRevision: stored.floor, number: 0 };
  }

  /** Writes the next tombstones of the deferred deletions, and records how far each has got. */
  *#writeDeletions(limitKeys: number): Generator<number> {
    const { batch, stored } = this;
    let restKeys = limitKeys;
    for (const deletion of this.content.deletions) {
      const { record } = deletion;
      let nextIndex = this.#pending.get(record.revision)?.nextIndex ?? 0;
      for (const tombstone of restKeys > 0 ? deletion.tombstones(nextIndex) : []) {
        this.#writeTombstone(tombstone);
        nextIndex += 1;
        yield tombstone.key.length;
        restKeys -= upkeepOf(tombstone.key);
        if (restKeys <= 0) break;
      }
      const indexedKeys = this.#pending.get(record.revision)?.indexedKeys ?? 0;
      const isStored = record.revision <= stored.progress.revision;
      if (nextIndex < record.keyCount) {
        const pending = { record, nextIndex, indexedKeys };
        this.#pending.set(record.revision, pending);
        putDeletion(batch, pending);
        if (!isStored) yield* putPages(batch, record);
      } else {
        if (indexedKeys !== 0) throw stored.table.damaged('its index does not match a deletion');
        this.#pending.delete(record.revision);
        if (isStored) yield* removeDeletion(batch, record);
      }
    }
  }

  /** Does nothing if the key has this tombstone already. */
  #writeTombstone(tombstone: DeferredTombstone): void {
    const { key, modRevision, ended } = tombstone;
    const pending = this.#pending.get(modRevision);
    const newest = this.#heads.get(key) ?? this.stored.index.get(key);
    if (pending === undefined || newest === undefined || newest.modRevision >= modRevision) return;
    this.#pending.set(modRevision, { ...pending, indexedKeys: pending.indexedKeys - 1 });
    this.#change(tombstone, ended);
  }

  /** A change links to its predecessor, so a deferred tombstone is written first. Returns the predecessor as the file knows it. */
  #written(superseded: Version | undefined): Version | undefined {
    if (!(superseded instanceof DeferredTombstone)) return superseded;
    this.#writeTombstone(superseded);
    return this.#heads.has(superseded.key) ? superseded : this.stored.newest(superseded.key);
  }

  #adopt(version: Version): number {
    const { batch, stored } = this;
    const { key, modRevision } = version;
    const entry = stored.index.get(key);
    if (entry !== undefined) {
      const { lease } = stored.at(entry);
      deleteVersion(batch, stored.addressOf(entry));
      if (lease !== undefined) batch.delete(leasePrefix(lease) + stored.addressOf(entry));
    }
    this.#heads.set(key, {
      version,
      modRevision,
      number: this.#nextNumber++,
      shortcut: undefined,
      isWritten: false,
      existed: entry?.isDeleted === false,
    });
    return key.length;
  }

  #change(change: Version, superseded: Version | undefined): number {
    const { batch, stored } = this;
    const { key, modRevision, index } = change;
    const before = this.#heads.get(key);
    const previous = before ?? (superseded && this.#placeOf(superseded));
    // A moved version can be visible below its position, so no shortcut may skip it. Nor may one lead to a tombstone that can be purged.
    const shortcut =
      change.origin || !endsVersion(change) ? undefined : before === undefined ? previous : before.shortcut;
    const isWritten = modRevision >= this.#swept.modRevision;
    if (before === undefined && previous !== undefined) {
      if (superseded?.lease !== undefined)
        batch.delete(leasePrefix(superseded.lease) + stored.addressOf(previous));
      if (!isWritten) deleteVersion(batch, stored.addressOf(previous));
    }
    if (isWritten) {
      if (before !== undefined) this.#keep(before);
      this.#put(addressOf(modRevision, index), change, { previous, shortcut });
    } else if (before !== undefined && valueBytesOf(before.version) > shortValueBytes) {
      // An interrupted commit can have left this value; see `takeEarlyValues`.
      batch.delete(sections.values + stored.addressOf(before));
    }
    const existed = before?.existed ?? live(superseded) !== undefined;
    this.#heads.set(key, { version: change, modRevision, number: index, shortcut, isWritten, existed });
    return key.length + valueBytesOf(change);
  }

  #index(head: Head): number {
    const { batch, stored } = this;
    const { version, number, isWritten, existed } = head;
    const { key, lease } = version;
    this.#keep(head);
    if (isTombstone(version) && !isWritten) stored.index.delete(batch, key);
    else stored.index.put(batch, version, number, this.isSummarized);
    this.#spans?.count(key, Number(!isTombstone(version)) - Number(existed));
    if (lease !== undefined) batch.put(leasePrefix(lease) + stored.addressOf(head), key);
    return isWritten ? key.length : liveBytesOf(version);
  }

  #keep(head: Head): void {
    if (!head.isWritten && !isTombstone(head.version)) this.#put(this.stored.addressOf(head), head.version);
  }

  /** The place of the newest stored version of a key. */
  #placeOf(version: Version): Place | undefined {
    if (version instanceof StoredVersion) return version;
    const { key, modRevision, index } = version;
    return modRevision < this.stored.progress.baseRevision
      ? this.stored.index.get(key)
      : { modRevision, number: index };
  }
}
