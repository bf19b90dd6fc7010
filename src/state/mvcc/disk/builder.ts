import { rowsOf, TableBatch, type Table } from '../../../runtime/table.js';
import type { TimeSlices } from '../../../runtime/time-slices.js';
import type { Leases } from '../leases.js';
import type { StoreRevisions, StoreView, VersionedStore } from '../store.js';
import { follows, StoreTally, type VersionSink } from '../tally.js';
import { isTombstone, liveBytesOf, type Version } from '../version.js';
import { putCounters } from './counters.js';
import { storeOver } from './file.js';
import { SpanBuilder } from './key-counts.js';
import {
  addressOf,
  after,
  leasePrefix,
  numbersIn,
  putChunk,
  putNumbers,
  sections,
  type Place,
} from './layout.js';
import { putLink, putVersion, type StoredVersion } from './record.js';
import { StoredVersions } from './stored-versions.js';

/** Writes the content of a `StoreView` into an empty table, in many commits and in bounded memory. */
export class TableBuilder extends StoreTally implements VersionSink {
  readonly stored: StoredVersions;
  readonly #spans = new SpanBuilder();
  #batch: TableBatch;
  #committed: Promise<void> = Promise.resolve();
  #nextNumber = 0;
  #changeCount = 0;

  /**
   * @param limitBytes of a commit
   * @param isSummarized see `StateVersion.hasSummarizedKeys`
   */
  constructor(
    revisions: StoreRevisions,
    leases: Leases,
    table: Table,
    private readonly limitBytes: number,
    private readonly isSummarized: boolean,
  ) {
    super(revisions, leases);
    const { revision, historyRevision } = revisions;
    const progress = {
      revision,
      baseRevision: historyRevision,
      nextNumber: 0,
      swept: { modRevision: historyRevision, number: 0 },
    };
    this.#batch = new TableBatch(table);
    this.stored = new StoredVersions(table, progress, historyRevision);
  }

  /** Whether the caller should `flush`. */
  get isFull(): boolean {
    return this.#batch.bytes >= this.limitBytes;
  }

  override add(kind: 'newest' | 'superseded', version: Version): void {
    super.add(kind, version);
    if (this.#isChange(version)) this.#changeCount += 1;
    const entry = this.#entryOf(version);
    this.#put(entry, version);
    if (kind === 'newest') this.#index(entry, version);
    else
      putNumbers(this.#batch, sections.unlinked + addressOf(this.versionCount), [
        entry.modRevision,
        entry.number,
      ]);
  }

  /**
   * Replaces `add` and `link` for a view in memory. Its links are known, so each record is written once. Yields the bytes of each
   * step, and must be followed by `complete`.
   */
  *copy(view: StoreView): Generator<number> {
    this.addBorders(view.borders());
    for (const version of view.steps('newest')) {
      if (version !== undefined) this.#index(this.#place('newest', version), version);
      yield liveBytesOf(version);
    }
    for (const { change } of view.reader.changes(this.historyRevision, 0, Infinity)) {
      if (change.modRevision > this.revision) return;
      if (view.reader.isErased(change)) continue;
      const before = view.reader.before(change);
      const kept = before && view.isKept(before) ? before : undefined;
      const previous = kept && this.#place('superseded', kept);
      this.#put(this.#entryOf(change), change, previous);
      this.chunkOf(change).count(change, kept);
      yield liveBytesOf(change) + liveBytesOf(kept);
    }
  }

  async flush(): Promise<void> {
    await this.beginFlush();
    await this.#committed;
  }

  /** Waits only for the previous commit, so that the caller fills the next batch while this one is written. The next flush reports a failure. */
  async beginFlush(): Promise<void> {
    await this.#committed;
    const batch = this.#batch;
    this.#batch = new TableBatch(this.stored.table);
    this.#committed = this.stored.table.commit(batch);
    this.#committed.catch(() => undefined);
  }

  /** Resolves when no commit runs. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.#committed]);
  }

  /** After the last `add`: links each change to the version that it superseded. @throws Error if the versions do not belong together */
  async link(slices: TimeSlices): Promise<void> {
    await this.flush();
    for (const bytes of this.#linkChanges()) {
      if (this.isFull) await this.flush();
      if (slices.isOver(bytes)) await slices.pause();
    }
    await this.complete(slices);
  }

  async complete(slices: TimeSlices): Promise<void> {
    await slices.forEach(this.chunks, (chunk) => putChunk(this.#batch, chunk));
    this.stored.progress = { ...this.stored.progress, nextNumber: this.#nextNumber };
    if (this.isSummarized) this.stored.counts = this.#spans.finish(this.#batch);
    putCounters(this.#batch, this, this.stored.progress);
    await this.flush();
  }

  /** After `link`. */
  finish(): VersionedStore {
    return storeOver(this.stored, this, this.chunks, this.leases);
  }

  #isChange({ modRevision }: Version): boolean {
    return modRevision >= this.historyRevision;
  }

  #entryOf(version: Version): Place {
    const number = this.#isChange(version) ? version.index : this.#nextNumber++;
    return { modRevision: version.modRevision, number };
  }

  #put(place: Place, version: Version, previous?: Place): void {
    putVersion(this.#batch, this.stored.addressOf(place), version, this.isSummarized, { previous });
  }

  /** Counts a version, and writes it unless it is a change, which is written with its link. */
  #place(kind: 'newest' | 'superseded', version: Version): Place {
    super.add(kind, version);
    const entry = this.#entryOf(version);
    if (!this.#isChange(version)) this.#put(entry, version);
    return entry;
  }

  #index(entry: Place, version: Version): void {
    const { key, lease } = version;
    this.stored.index.put(this.#batch, version, entry.number, this.isSummarized);
    if (!isTombstone(version)) this.#spans.add(key);
    if (lease !== undefined) this.#batch.put(leasePrefix(lease) + this.stored.addressOf(entry), key);
  }

  *#linkChanges(): Generator<number> {
    const candidates = this.#superseded();
    let candidate = candidates.next().value;
    for (const change of this.stored.changes(this.stored.progress.swept, this.revision)) {
      const chunk = this.chunkOf(change);
      const previous = follows(change, candidate) ? candidate : undefined;
      chunk.count(change, previous);
      if (previous !== undefined) {
        putLink(this.#batch, this.stored.addressOf(change), this.stored.recordAt(change), previous);
        candidate = candidates.next().value;
      }
      this.#changeCount -= 1;
      yield change.key.length;
    }
    if (candidate !== undefined) throw new Error('a version has no successor');
    if (this.#changeCount !== 0) throw new Error('two changes have the same revision and index');
  }

  *#superseded(): Generator<StoredVersion, undefined> {
    for (const [name, value] of rowsOf(this.stored, sections.unlinked, after(sections.unlinked))) {
      this.#batch.delete(name);
      const next = numbersIn(value);
      yield this.stored.at({ modRevision: next(), number: next() });
    }
  }
}
