import { pagesOf, type Table, type TableBatch } from '../../../runtime/table.js';
import { compareKeys } from '../key-range.js';
import { hashBytes } from '../version.js';
import { addressOf, after, placeBytes, sections, writePlace, type Place } from './layout.js';

/** The newest stored version of a key. */
export class IndexEntry implements Place {
  constructor(
    readonly key: string,
    readonly modRevision: number,
    readonly number: number,
    readonly isDeleted: boolean,
  ) {}
}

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

const rowKeyOf = ({ key, modRevision, number }: IndexEntry): string =>
  key.length <= startBytes ? sections.keys + key : hashedPrefix(key) + addressOf(modRevision, number);

const decode = (key: string, value: Buffer): IndexEntry =>
  new IndexEntry(key, value.readDoubleLE(0), value.readUInt32LE(8), value[placeBytes] === 1);

const decodeRow = (name: string, value: Buffer): IndexEntry =>
  decode(
    value.length === tailOffset
      ? name.slice(1)
      : name.slice(1, 1 + startBytes) + value.toString('latin1', tailOffset),
    value,
  );

/** The keys of a state file in their order. */
export class KeyIndex {
  constructor(private readonly source: { readonly table: Table }) {}

  get(key: string): IndexEntry | undefined {
    if (key.length > startBytes) return this.#longKeys(hashedPrefix(key)).find((entry) => entry.key === key);
    const value = this.source.table.get(sections.keys + key);
    return value && decode(key, value);
  }

  /** See `Table.seemsToHave`. */
  seemsToHave(key: string): boolean {
    return key.length > startBytes || this.source.table.seemsToHave(sections.keys + key);
  }

  /** @param end undefined for all keys from `first` on */
  *pages(first: string, end: string | undefined): Generator<readonly IndexEntry[]> {
    const to =
      end === undefined ? after(sections.keys) : indexPrefix(end) + (end.length > startBytes ? highest : '');
    const isInRange = ({ key }: IndexEntry): boolean => key >= first && (end === undefined || key < end);
    let lastGroup = '';
    for (const page of pagesOf(this.source, indexPrefix(first), to, decodeRow)) {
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

  /** At most once for each key in a batch. */
  put(batch: TableBatch, entry: IndexEntry): void {
    const tail = entry.key.slice(startBytes);
    if (tail !== '') this.delete(batch, entry.key);
    const offset = batch.reserve(rowKeyOf(entry), tailOffset + tail.length);
    writePlace(batch.view, offset, entry);
    batch.buffer[offset + placeBytes] = Number(entry.isDeleted);
    if (tail !== '') batch.buffer.write(tail, offset + tailOffset, 'latin1');
  }

  delete(batch: TableBatch, key: string): void {
    if (key.length <= startBytes) {
      batch.delete(sections.keys + key);
      return;
    }
    const entry = this.get(key);
    if (entry !== undefined) batch.delete(rowKeyOf(entry));
  }

  #longKeys(prefix: string): IndexEntry[] {
    return [...pagesOf(this.source, `${prefix}\0`, prefix + highest, decodeRow)].flat();
  }
}
