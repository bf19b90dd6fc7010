import { pagesOf, type Table, type TableBatch } from '../../../runtime/table.js';
import { compareKeys } from '../key-range.js';
import { hashBytes, isTombstone, type Version } from '../version.js';
import { KeyFilter } from './key-filter.js';
import { highest, KeyGroups } from './key-groups.js';
import { addressOf, after, placeBytes, sections, writePlace, type Place } from './layout.js';
import type { StoredVersion, VersionSource } from './record.js';
import { putSummary, readSummary } from './summary.js';

/** The place of the newest stored version of a key. Deletions, long keys and rows from before state version 12 have nothing more. */
export class IndexEntry implements Place {
  constructor(
    readonly key: string,
    readonly modRevision: number,
    readonly number: number,
    readonly isDeleted: boolean,
  ) {}
}

export type IndexRow = IndexEntry | StoredVersion;

/**
 * Keys can be longer than a table allows. The row of such a key is named by its start, its hash and its place, so that it is unique even
 * if hashes collide. The rest of the key is in the value.
 */
const startBytes = 1900;
const tailOffset = placeBytes + 1;

export const indexPrefix = (key: string): string => sections.keys + key.slice(0, startBytes);

/** In the limits of a commit, each KiB of a key counts as a further row. */
export const extraRowsOf = (key: string): number => key.length >>> 10;

function hashOf(key: string): string {
  // The padding makes the hash cover a last incomplete group of bytes.
  const { first, second } = hashBytes(`${key}\0\0\0`);
  return addressOf(first >>> 0, second);
}

const rowIdOf = (hash: string, { modRevision, number }: Place): string =>
  hash + addressOf(modRevision, number);

export const isLong = ({ key }: IndexRow): boolean => key.length > startBytes;

const sortedWithout = (prefix: string | undefined, rows: readonly IndexRow[]): IndexRow[] =>
  rows
    .filter((row) => !isLong(row) || indexPrefix(row.key) !== prefix)
    .sort((one, other) => compareKeys(one.key, other.key));

const entryOf = (key: string, row: Buffer): IndexEntry =>
  new IndexEntry(key, row.readDoubleLE(0), row.readUInt32LE(8), row[placeBytes] === 1);

/** The keys of a state file in their order. */
export class KeyIndex {
  readonly #groups: KeyGroups<IndexRow>;
  /** Says nothing about long keys. */
  readonly #filter = new KeyFilter();

  constructor(private readonly source: VersionSource & { readonly table: Table }) {
    this.#groups = new KeyGroups(source, this.#decodeRow);
  }

  get(key: string): IndexRow | undefined {
    if (key.length > startBytes) return this.#findLong(key, hashOf(key));
    if (this.#filter.excludes(key)) return undefined;
    const row = this.source.table.get(sections.keys + key);
    if (row === undefined) this.#filter.countMiss();
    return row && this.#decode(key, row);
  }

  /** Whether `get` finds without a read that the key is missing. */
  excludes(key: string): boolean {
    return key.length <= startBytes && this.#filter.excludes(key);
  }

  /** See `KeyFilter.extend`. Must precede the first `put` of a commit. */
  extendFilter(keyCount: number, limitRows: number): Generator<number> {
    return this.#filter.extend((first) => this.#rowNames(first), keyCount, limitRows);
  }

  *#rowNames(first: string): Generator<string> {
    const end = after(sections.keys);
    for (const page of pagesOf(this.source, sections.keys + first, end, (name) => name.slice(1))) yield* page;
  }

  /** See `Table.seemsToHave`. */
  seemsToHave(key: string): boolean {
    return key.length > startBytes || this.source.table.seemsToHave(sections.keys + key);
  }

  /**
   * An empty page stands for a step of other work, after which the caller can pause.
   * @param end undefined for all keys from `first` on
   */
  *pages(first: string, end: string | undefined): Generator<readonly IndexRow[]> {
    // The range of one key must have no steps of other work, because a caller could not continue it after one.
    if (first.length >= startBytes && end === `${first}\0`) {
      const entry = this.get(first);
      if (entry !== undefined) yield [entry];
      return;
    }
    const to =
      end === undefined ? after(sections.keys) : indexPrefix(end) + (end.length > startBytes ? highest : '');
    let prefix =
      first.length > startBytes ? indexPrefix(first) : yield* this.#upToGroup(indexPrefix(first), to);
    while (prefix !== undefined) {
      for (const entry of this.#groups.rows(prefix, first)) {
        if (entry !== undefined && end !== undefined && entry.key >= end) return;
        yield entry === undefined ? [] : [entry];
      }
      prefix = yield* this.#upToGroup(prefix + highest, to);
    }
  }

  /** To be called after each commit. */
  advance(): void {
    this.#groups.followTable(true);
  }

  /**
   * Makes a version the newest of its key. The last call for a key in a batch counts, but a long key can have only one new place there.
   * @param number see `Place`
   */
  put(batch: TableBatch, version: Version, number: number, isSummarized: boolean): void {
    const { key, modRevision } = version;
    const tail = key.slice(startBytes);
    if (tail === '') this.#filter.add(key);
    if (isSummarized && tail === '' && !isTombstone(version)) {
      putSummary(batch, sections.keys + key, version, number);
      return;
    }
    const place = { modRevision, number };
    const id = tail === '' ? '' : this.#replaceLong(batch, key, place);
    const offset = batch.reserve(indexPrefix(key) + id, tailOffset + tail.length);
    writePlace(batch.view, offset, place);
    batch.buffer[offset + placeBytes] = Number(isTombstone(version));
    if (tail !== '') batch.buffer.write(tail, offset + tailOffset, 'latin1');
  }

  delete(batch: TableBatch, key: string): void {
    if (key.length <= startBytes) {
      batch.delete(sections.keys + key);
      return;
    }
    const hash = hashOf(key);
    const entry = this.#findLong(key, hash);
    if (entry !== undefined) this.#deleteLong(batch, key, rowIdOf(hash, entry));
  }

  /** Deletes the row that a long key has for another place, and returns the id of the row for this one. */
  #replaceLong(batch: TableBatch, key: string, place: Place): string {
    const hash = hashOf(key);
    const entry = this.#findLong(key, hash);
    const formerId = entry && rowIdOf(hash, entry);
    const id = rowIdOf(hash, place);
    if (id === formerId) return id;
    if (formerId !== undefined) this.#deleteLong(batch, key, formerId);
    this.#groups.record(batch, 'added', indexPrefix(key), id);
    return id;
  }

  #deleteLong(batch: TableBatch, key: string, id: string): void {
    batch.delete(indexPrefix(key) + id);
    this.#groups.record(batch, 'removed', indexPrefix(key), id);
  }

  /** Reads until a page ends within a group of long keys, and returns the prefix of that group. */
  *#upToGroup(from: string, to: string): Generator<readonly IndexRow[], string | undefined> {
    for (const page of pagesOf(this.source, from, to, this.#decodeRow)) {
      const last = page.at(-1);
      const prefix = last !== undefined && isLong(last) ? indexPrefix(last.key) : undefined;
      const rows = page.some(isLong) ? sortedWithout(prefix, page) : page;
      if (rows.length > 0) yield rows;
      if (prefix !== undefined) return prefix;
    }
    return undefined;
  }

  /** A summary is longer than a place. */
  #decode(key: string, row: Buffer): IndexRow {
    return row.length === tailOffset ? entryOf(key, row) : readSummary(key, row, this.source);
  }

  readonly #decodeRow = (name: string, row: Buffer): IndexRow =>
    name.length <= 1 + startBytes
      ? this.#decode(name.slice(1), row)
      : entryOf(name.slice(1, 1 + startBytes) + row.toString('latin1', tailOffset), row);

  #findLong(key: string, hash: string): IndexRow | undefined {
    const prefix = indexPrefix(key) + hash;
    for (const page of pagesOf(this.source, prefix, prefix + highest, this.#decodeRow))
      for (const entry of page) if (entry.key === key) return entry;
    return undefined;
  }
}
