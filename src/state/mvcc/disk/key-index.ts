import { pagesOf, type Table, type TableBatch } from '../../../runtime/table.js';
import { compareKeys } from '../key-range.js';
import { hashBytes, isTombstone, type Version } from '../version.js';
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
/** Sorts after any address. */
const highest = '\xff';

export const indexPrefix = (key: string): string => sections.keys + key.slice(0, startBytes);

function hashedPrefix(key: string): string {
  // The padding makes the hash cover a last incomplete group of bytes.
  const { first, second } = hashBytes(`${key}\0\0\0`);
  return indexPrefix(key) + addressOf(first >>> 0, second);
}

const rowKeyOf = (key: string, { modRevision, number }: Place): string =>
  key.length <= startBytes ? sections.keys + key : hashedPrefix(key) + addressOf(modRevision, number);

const entryOf = (key: string, row: Buffer): IndexEntry =>
  new IndexEntry(key, row.readDoubleLE(0), row.readUInt32LE(8), row[placeBytes] === 1);

/** The keys of a state file in their order. */
export class KeyIndex {
  constructor(private readonly source: VersionSource & { readonly table: Table }) {}

  get(key: string): IndexRow | undefined {
    if (key.length > startBytes) return this.#longKeys(hashedPrefix(key)).find((entry) => entry.key === key);
    const row = this.source.table.get(sections.keys + key);
    return row && this.#decode(key, row);
  }

  /** See `Table.seemsToHave`. */
  seemsToHave(key: string): boolean {
    return key.length > startBytes || this.source.table.seemsToHave(sections.keys + key);
  }

  /** @param end undefined for all keys from `first` on */
  *pages(first: string, end: string | undefined): Generator<readonly IndexRow[]> {
    const to =
      end === undefined ? after(sections.keys) : indexPrefix(end) + (end.length > startBytes ? highest : '');
    const isInRange = ({ key }: IndexRow): boolean => key >= first && (end === undefined || key < end);
    let lastGroup = '';
    for (const page of pagesOf(this.source, indexPrefix(first), to, this.#decodeRow)) {
      const isPlain = first.length <= startBytes && page.every(({ key }) => key.length <= startBytes);
      if (isPlain) yield page;
      else {
        for (const entry of page) {
          if (entry.key.length <= startBytes) {
            if (entry.key >= first) yield [entry];
          } else if (indexPrefix(entry.key) !== lastGroup) {
            lastGroup = indexPrefix(entry.key);
            yield this.#longKeys(lastGroup)
              .filter(isInRange)
              .sort((one, other) => compareKeys(one.key, other.key));
          }
        }
      }
    }
  }

  /**
   * Makes a version the newest of its key. The last call for a key in a batch counts, but a long key can have only one new place there.
   * @param number see `Place`
   */
  put(batch: TableBatch, version: Version, number: number, isSummarized: boolean): void {
    const { key, modRevision } = version;
    const tail = key.slice(startBytes);
    if (isSummarized && tail === '' && !isTombstone(version)) {
      putSummary(batch, sections.keys + key, version, number);
      return;
    }
    if (tail !== '') this.delete(batch, key);
    const place = { modRevision, number };
    const offset = batch.reserve(rowKeyOf(key, place), tailOffset + tail.length);
    writePlace(batch.view, offset, place);
    batch.buffer[offset + placeBytes] = Number(isTombstone(version));
    if (tail !== '') batch.buffer.write(tail, offset + tailOffset, 'latin1');
  }

  delete(batch: TableBatch, key: string): void {
    if (key.length <= startBytes) {
      batch.delete(sections.keys + key);
      return;
    }
    const entry = this.get(key);
    if (entry !== undefined) batch.delete(rowKeyOf(key, entry));
  }

  /** A summary is longer than a place. */
  #decode(key: string, row: Buffer): IndexRow {
    return row.length === tailOffset ? entryOf(key, row) : readSummary(key, row, this.source);
  }

  readonly #decodeRow = (name: string, row: Buffer): IndexRow =>
    name.length <= 1 + startBytes
      ? this.#decode(name.slice(1), row)
      : entryOf(name.slice(1, 1 + startBytes) + row.toString('latin1', tailOffset), row);

  #longKeys(prefix: string): IndexRow[] {
    return [...pagesOf(this.source, `${prefix}\0`, prefix + highest, this.#decodeRow)].flat();
  }
}
