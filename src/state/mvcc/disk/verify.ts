/**
 * Verifies a state file whose rows come from another replica (R12). Checksums show only that the rows are what that replica has stored,
 * and the digest covers only the sum of the hashes of the versions. So each hash is computed again, and each row that is derived from
 * the versions is compared with them: the index, the spans, the keys of leases, the deferred deletions, the chunks and the counters.
 */

import { HashSum, sameHash } from '../../../runtime/hash.js';
import { checksumBytes, forEachChange, rowsOf, TableBatch } from '../../../runtime/table.js';
import type { Chunk } from '../chunk.js';
import { Leases } from '../leases.js';
import { DeferredTombstone } from '../range-deletion.js';
import { StoreTally } from '../tally.js';
import { endsVersion, isTombstone, live, type Version } from '../version.js';
import type { StoreView } from '../view.js';
import { readCounters } from './counters.js';
import { putSpan } from './key-counts.js';
import { highest } from './key-groups.js';
import { indexPrefix, isLong, type IndexRow } from './key-index.js';
import { addressOf, after, leasePrefix, readChunk, readPlace, sections } from './layout.js';
import { putDeletion, putPages } from './pending-deletions.js';
import { readErasures } from './purge.js';
import { StoredVersion } from './record.js';
import type { StoredVersions } from './stored-versions.js';
import { isSamePlace, verifyRecords } from './verify-records.js';

/**
 * Yields the bytes of each step.
 * @param view of a store that was just opened
 * @throws TableDamage, or any other error for a row that cannot be decoded
 */
export function* verifyStore(view: StoreView): Generator<number> {
  const { stored } = view.reader;
  if (stored === undefined) throw new Error('the store has no state file');
  const check = new FileCheck(view, stored);
  check.sections();
  check.progress();
  yield* check.names();
  yield* verifyRecords(stored);
  yield* check.index();
  yield* check.history();
  check.totals();
}

const isSummaryOf = (summary: StoredVersion, record: StoredVersion): boolean =>
  sameHash(summary, record) &&
  summary.index === record.index &&
  summary.version === record.version &&
  summary.valueBytes === record.valueBytes &&
  summary.createRevision === record.createRevision &&
  summary.lease === record.lease &&
  summary.origin?.revision === record.origin?.revision &&
  summary.origin?.isFirst === record.origin?.isFirst;

/** A stored chunk can also count superseded tombstones that are dropped. */
const hasCounters = (stored: Chunk, counted: Chunk): boolean =>
  stored.firstRevision === counted.firstRevision &&
  sameHash(stored.released, counted.released) &&
  stored.releasedVersions === counted.releasedVersions &&
  stored.changeCount === counted.changeCount &&
  stored.bytes === counted.bytes &&
  stored.supersededCount >= counted.supersededCount;

class FileCheck extends StoreTally {
  /** The versions that index and links lead to, less the changes of the history. They must be the same ones. */
  readonly #unmatched = new HashSum();
  /** By the revision of a deferred deletion, its keys that still exist in the index. */
  readonly #indexedKeys = new Map<number, number>();
  #leasedCount = 0;
  #lastGroup: string | undefined;

  constructor(
    private readonly view: StoreView,
    private readonly stored: StoredVersions,
  ) {
    super(view, new Leases());
  }

  override add(kind: 'newest' | 'superseded', version: Version): void {
    super.add(kind, version);
    if (version.modRevision >= this.historyRevision) this.#unmatched.add(version);
  }

  sections(): void {
    const known: readonly string[] = Object.values(sections);
    for (let from = '\0'; ;) {
      const [row] = rowsOf(this.stored, from, '\xff');
      if (row === undefined) return;
      const section = row[0].charAt(0);
      this.#require(known.includes(section) && section !== sections.unlinked, 'it has an unknown row');
      from = after(section);
    }
  }

  progress(): void {
    const { table, progress, floor } = this.stored;
    const { baseRevision, nextNumber, swept } = progress;
    const numbers = [baseRevision, nextNumber, swept.modRevision, swept.number, ...this.view.borders()];
    this.#require(numbers.every(Number.isSafeInteger), 'a counter is no integer');
    this.#require(baseRevision <= swept.modRevision && swept.modRevision <= floor, 'its history has a gap');
    for (const { revision } of readErasures(table))
      this.#require(revision <= this.revision, 'an erasure is in the future');
  }

  /** Commits replace spans and deferred deletions by their names, which reading them has ignored. */
  *names(): Generator<number> {
    const { table, counts, deletions } = this.stored;
    const expected = new TableBatch();
    for (const span of counts?.spans ?? []) putSpan(expected, span);
    let deletionRows = 0;
    for (const deletion of deletions) {
      const { record, nextIndex } = deletion;
      this.#require(Number.isSafeInteger(nextIndex) && nextIndex >= 0, 'a deletion has an invalid position');
      putDeletion(expected, deletion);
      yield* putPages(expected, record);
      deletionRows += 1 + record.pages.length;
    }
    for (const [, row] of rowsOf(this.stored, sections.deletions, after(sections.deletions))) {
      deletionRows -= 1;
      yield row.length;
    }
    this.#require(deletionRows === 0, 'a page belongs to no deletion');
    for (const part of expected.parts()) {
      forEachChange(part, (keyStart, keyEnd, valueEnd = 0) => {
        const row = table.get(part.toString('latin1', keyStart, keyEnd));
        const value = part.subarray(keyEnd, valueEnd - checksumBytes);
        this.#require(row?.equals(value) === true, 'a row has a wrong name');
      });
      yield part.length;
    }
  }

  *index(): Generator<number> {
    const { stored } = this;
    const spans = stored.counts?.spans ?? [{ start: '', keyCount: undefined }];
    for (const [position, { start, keyCount }] of spans.entries()) {
      const found = yield* this.#span(start, spans[position + 1]?.start);
      this.#require(found === (keyCount ?? found), 'its index does not match its key counts');
    }
    for (const { record, indexedKeys } of stored.deletions) {
      const found = this.#indexedKeys.get(record.revision) ?? 0;
      this.#require(found === indexedKeys, 'its index does not match a deletion');
    }
    for (const key of stored.leasedKeys(undefined)) {
      this.#leasedCount -= 1;
      yield key.length;
    }
    this.#require(this.#leasedCount === 0, 'a lease has too many keys');
  }

  *history(): Generator<number> {
    const { view, stored } = this;
    const { reader } = view;
    this.addBorders(view.borders());
    for (const { change } of reader.changes(this.historyRevision, 0, Infinity)) {
      yield change.key.length;
      if (reader.isErased(change)) continue;
      const before = reader.before(change);
      const kept = before && view.isKept(before) ? before : undefined;
      this.#require(endsVersion(change) === (live(kept) !== undefined), 'a change has a wrong predecessor');
      if (kept !== undefined) this.add('superseded', kept);
      this.#unmatched.subtract(change);
      this.chunkOf(change).count(change, kept);
    }
    for (const counted of this.chunks) {
      const row = stored.table.get(sections.chunks + addressOf(counted.firstRevision));
      this.#require(row !== undefined && hasCounters(readChunk(row), counted), 'a chunk has wrong counters');
      yield 0;
    }
  }

  totals(): void {
    const { sum, versionCount, keyCount, liveBytes } = readCounters(this.stored.table).totals;
    const isDigested = sameHash(sum, this.sum) && versionCount === this.versionCount;
    this.#require(isDigested, 'its records do not match the digest');
    this.#require(sameHash(this.#unmatched, new HashSum()), 'its history does not match its index');
    this.#require(keyCount === this.keyCount && liveBytes === this.liveBytes, 'its sizes are wrong');
  }

  /** Returns the number of keys that exist in the index. */
  *#span(start: string, end: string | undefined): Generator<number, number> {
    let keyCount = 0;
    for (const page of this.stored.index.pages(start, end)) {
      yield 0;
      for (const entry of page) {
        if (isLong(entry)) yield* this.#longKey(entry);
        const record = this.#recordOf(entry);
        if (record !== undefined) this.#newest(record);
        if (!entry.isDeleted) keyCount += 1;
        yield entry.key.length;
      }
    }
    return keyCount;
  }

  /** The name of the row of a long key has its hash and its place. */
  *#longKey(entry: IndexRow): Generator<number> {
    const { stored } = this;
    this.#require(isSamePlace(entry, stored.index.get(entry.key)), 'a long key has a wrong hash');
    const group = indexPrefix(entry.key);
    if (group === this.#lastGroup) return;
    this.#lastGroup = group;
    for (const [name, row] of rowsOf(stored, `${group}\0`, group + highest)) {
      const { modRevision = 0, number } = readPlace(row, 0) ?? {};
      this.#require(name.endsWith(addressOf(modRevision, number)), 'a long key has a wrong place');
      yield row.length;
    }
  }

  /** Returns undefined for a compacted tombstone. */
  #recordOf(entry: IndexRow): StoredVersion | undefined {
    const isSummary = entry instanceof StoredVersion;
    const record = isSummary ? this.stored.at(entry) : this.stored.of(entry);
    if (record === undefined) return undefined;
    const isSame = isSummary ? isSummaryOf(entry, record) : entry.isDeleted === record.isDeleted;
    const isNamed = entry.key === record.key && isSamePlace(entry, record);
    this.#require(isSame && isNamed, 'its index does not match a record');
    return record;
  }

  #newest(record: StoredVersion): void {
    const { view, stored } = this;
    if (record.lease !== undefined) {
      const row = stored.table.get(leasePrefix(record.lease) + stored.addressOf(record));
      this.#require(row?.toString('latin1') === record.key, 'a lease lacks a key');
      this.#leasedCount += 1;
    }
    const newest = view.reader.afterDeletions(record) ?? record;
    if (newest instanceof DeferredTombstone) this.#deferred(newest);
    if (view.isKept(newest)) this.add('newest', newest);
    else this.#require(isTombstone(newest), 'an erased key exists');
  }

  #deferred({ modRevision, index }: DeferredTombstone): void {
    const pending = this.stored.deletions.find(({ record }) => record.revision === modRevision);
    const isPending = pending !== undefined && index >= pending.nextIndex && index < pending.record.keyCount;
    this.#require(isPending, 'a deletion has skipped a key');
    this.#indexedKeys.set(modRevision, 1 + (this.#indexedKeys.get(modRevision) ?? 0));
  }

  #require(isTrue: boolean, problem: string): void {
    if (!isTrue) throw this.stored.table.damaged(problem);
  }
}
