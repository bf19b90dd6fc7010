import { rowsOf, TableBatch, type Table } from '../../../runtime/table.js';
import type { TimeSlices } from '../../../runtime/time-slices.js';
import { Chunk } from '../chunk.js';
import type { Leases } from '../leases.js';
import type { StoreRevisions, VersionedStore } from '../store.js';
import { checkOrder, follows, StoreTally, type VersionSink } from '../tally.js';
import { isTombstone, type Version } from '../version.js';
import { putCounters, storeOver } from './counters.js';
import { IndexEntry } from './key-index.js';
import { addressOf, after, leasePrefix, numbersIn, putChunk, putNumbers, sections } from './layout.js';
import { putRecord, putVersion, type StoredVersion } from './record.js';
import { StoredVersions } from './stored-versions.js';

/** Writes the content of a `StoreView` into an empty table, in many commits and in bounded memory. */
export class TableBuilder extends StoreTally implements VersionSink {
  readonly stored: StoredVersions;
  readonly #chunks: Chunk[] = [];
  #batch = new TableBatch();
  #nextNumber = 0;
  #changeCount = 0;

  /** @param limitBytes of a commit, and of the cache */
  constructor(
    revisions: StoreRevisions,
    leases: Leases,
    table: Table,
    private readonly limitBytes: number,
  ) {
    super(revisions, leases);
    const { revision, historyRevision } = revisions;
    const progress = {
      revision,
      baseRevision: historyRevision,
      nextNumber: 0,
      swept: { modRevision: historyRevision, number: 0 },
    };
    this.stored = new StoredVersions(table, progress, historyRevision, limitBytes);
  }

  /** Whether the caller should `flush`. */
  get isFull(): boolean {
    return this.#batch.bytes >= this.limitBytes;
  }

  override add(kind: 'newest' | 'superseded', version: Version): void {
    super.add(kind, version);
    const { key, modRevision, lease } = version;
    const isChange = modRevision >= this.historyRevision;
    if (isChange) this.#changeCount += 1;
    const entry = new IndexEntry(
      key,
      modRevision,
      isChange ? version.index : this.#nextNumber++,
      isTombstone(version),
    );
    const address = this.stored.addressOf(entry);
    putVersion(this.#batch, address, version);
    if (kind === 'superseded') {
      putNumbers(this.#batch, sections.unlinked + addressOf(this.versionCount), [modRevision, entry.number]);
      return;
    }
    this.stored.index.put(this.#batch, entry);
    if (lease !== undefined) this.#batch.put(leasePrefix(lease) + address, key);
  }

  async flush(): Promise<void> {
    const batch = this.#batch;
    this.#batch = new TableBatch();
    await this.stored.table.commit(batch);
  }

  /** After the last `add`: links each change to the version that it superseded. @throws Error if the versions do not belong together */
  async link(slices: TimeSlices): Promise<void> {
    await this.flush();
    for (const bytes of this.#linkChanges()) {
      if (this.isFull) await this.flush();
      if (slices.isOver(bytes)) await slices.pause();
    }
    await slices.forEach(this.#chunks, (chunk) => putChunk(this.#batch, chunk));
    this.stored.progress = { ...this.stored.progress, nextNumber: this.#nextNumber };
    putCounters(this.#batch, this, this.stored.progress);
    await this.flush();
  }

  /** After `link`. */
  finish(): VersionedStore {
    return storeOver(this.stored, this, this.#chunks, this.leases);
  }

  *#linkChanges(): Generator<number> {
    const candidates = this.#superseded();
    let candidate = candidates.next().value;
    let chunk = new Chunk(this.historyRevision);
    this.#chunks.push(chunk);
    let last: Version | undefined;
    for (const change of this.stored.changes(this.stored.progress.swept, this.revision)) {
      checkOrder(last, change);
      if (change.index === 0 && !chunk.hasRoom(this.limits.chunkBytes)) {
        chunk = new Chunk(change.modRevision);
        this.#chunks.push(chunk);
      }
      const previous = follows(change, candidate) ? candidate : undefined;
      chunk.count(change, previous);
      if (previous !== undefined) {
        putRecord(this.#batch, this.stored.addressOf(change), change, { previous });
        candidate = candidates.next().value;
      }
      last = change;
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
