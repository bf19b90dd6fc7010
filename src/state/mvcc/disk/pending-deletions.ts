/**
 * The deferred deletions of a state file; see range-deletion.ts. The commit that first covers the revision of a deletion stores its rule,
 * and each commit writes some of its tombstones. So no commit is long, and the file is complete after each one.
 */

import { writeBinaryString } from '../../../runtime/bytes.js';
import { rowsOf, type Table, type TableBatch } from '../../../runtime/table.js';
import type { DeletedPage, Deletion } from '../range-deletion.js';
import { addressOf, after, readInteger, sections } from './layout.js';

export interface PendingDeletion {
  readonly record: Deletion;
  /** The tombstones before this one are written. */
  readonly nextIndex: number;
  /** Its keys that still exist in the index. A key that is put again gets its tombstone out of turn. */
  readonly indexedKeys: number;
}

export const indexedKeysOf = (deletions: Iterable<PendingDeletion>): number =>
  [...deletions].reduce((sum, { indexedKeys }) => sum + indexedKeys, 0);

/** The start of the range, its end and the lease follow these fields. */
const at = {
  revision: 0,
  keyCount: 8,
  nextIndex: 16,
  indexedKeys: 24,
  keyBytes: 32,
  endBytes: 36,
  key: 40,
} as const;
const pageKeyOffset = 8;

/** The row of a deletion precedes those of its pages. */
const rowOf = ({ revision }: Deletion, number: number): string =>
  sections.deletions + addressOf(revision, number);

export function putDeletion(batch: TableBatch, { record, nextIndex, indexedKeys }: PendingDeletion): void {
  const { range, lease = '' } = record;
  const { key, end = '' } = range;
  const start = batch.reserve(rowOf(record, 0), at.key + key.length + end.length + lease.length);
  const { view, buffer } = batch;
  view.setFloat64(start + at.revision, record.revision, true);
  view.setFloat64(start + at.keyCount, record.keyCount, true);
  view.setFloat64(start + at.nextIndex, nextIndex, true);
  view.setFloat64(start + at.indexedKeys, indexedKeys, true);
  view.setUint32(start + at.keyBytes, key.length, true);
  view.setUint32(start + at.endBytes, end.length, true);
  writeBinaryString(buffer, key + end + lease, start + at.key);
}

/** Yields the bytes of each page. */
export function* putPages(batch: TableBatch, record: Deletion): Generator<number> {
  for (const [position, { firstKey, firstIndex }] of record.pages.entries()) {
    const start = batch.reserve(rowOf(record, 1 + position), pageKeyOffset + firstKey.length);
    batch.view.setFloat64(start, firstIndex, true);
    writeBinaryString(batch.buffer, firstKey, start + pageKeyOffset);
    yield firstKey.length;
  }
}

/** Yields after each row. */
export function* removeDeletion(batch: TableBatch, record: Deletion): Generator<number> {
  for (let number = 0; number <= record.pages.length; number += 1) {
    batch.delete(rowOf(record, number));
    yield 0;
  }
}

function readDeletion(row: Buffer, pages: readonly DeletedPage[]): PendingDeletion {
  const keyEnd = at.key + row.readUInt32LE(at.keyBytes);
  const endEnd = keyEnd + row.readUInt32LE(at.endBytes);
  const record = {
    revision: readInteger(row, at.revision),
    keyCount: readInteger(row, at.keyCount),
    range: { key: row.toString('latin1', at.key, keyEnd), end: row.toString('latin1', keyEnd, endEnd) },
    lease: row.length > endEnd ? row.toString('latin1', endEnd) : undefined,
    pages,
  };
  return { record, nextIndex: readInteger(row, at.nextIndex), indexedKeys: readInteger(row, at.indexedKeys) };
}

/** In the order of their revisions. */
export function readDeletions(table: Table): PendingDeletion[] {
  const deletions: PendingDeletion[] = [];
  let pages: DeletedPage[] = [];
  for (const [name, row] of rowsOf({ table }, sections.deletions, after(sections.deletions))) {
    if (name.endsWith('\0\0\0\0')) deletions.push(readDeletion(row, (pages = [])));
    else pages.push({ firstIndex: readInteger(row, 0), firstKey: row.toString('latin1', pageKeyOffset) });
  }
  return deletions;
}
