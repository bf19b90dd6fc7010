/** The erasures of a state file; see erasure.ts. Each commit stores them, and deletes some of their records. */

import { writeBinaryString } from '../../../runtime/bytes.js';
import { rowsOf, type Table, type TableBatch } from '../../../runtime/table.js';
import type { Erasure } from '../erasure.js';
import { endOf } from '../key-range.js';
import { extraRowsOf } from './key-index.js';
import { addressOf, after, readInteger, sections, type Place } from './layout.js';
import { deleteVersion, linksIn } from './record.js';
import type { StoredVersions } from './stored-versions.js';

/** The start of the range and its end follow these fields. */
const at = { revision: 0, keyBytes: 8, key: 12 } as const;

const rowsOfErasures = (table: Table): Iterable<readonly [string, Buffer]> =>
  rowsOf({ table }, sections.erasures, after(sections.erasures));

export const readErasures = (table: Table): Erasure[] =>
  Array.from(rowsOfErasures(table), ([, row]) => {
    const keyEnd = at.key + row.readUInt32LE(at.keyBytes);
    const range = { key: row.toString('latin1', at.key, keyEnd), end: row.toString('latin1', keyEnd) };
    return { range, revision: readInteger(row, at.revision) };
  });

export function putErasures(batch: TableBatch, table: Table, erasures: readonly Erasure[]): void {
  for (const [name] of rowsOfErasures(table)) batch.delete(name);
  for (const { range, revision } of erasures) {
    const { key, end = '' } = range;
    const start = batch.reserve(sections.erasures + addressOf(revision), at.key + key.length + end.length);
    batch.view.setFloat64(start + at.revision, revision, true);
    batch.view.setUint32(start + at.keyBytes, key.length, true);
    writeBinaryString(batch.buffer, key + end, start + at.key);
  }
}

/** Deletes the records of erasures within one commit. It must precede the changes, which can put an erased key again. */
export class Purge {
  /** What is left of each erasure that it has worked on. */
  readonly rests = new Map<Erasure, readonly Erasure[]>();

  constructor(
    private readonly stored: StoredVersions,
    private readonly batch: TableBatch,
    private restRecords: number,
  ) {}

  /** Yields the bytes of each step. */
  *run(erasure: Erasure): Generator<number> {
    const { stored, batch } = this;
    const { range, revision } = erasure;
    for (const page of stored.index.pages(range.key, endOf(range))) {
      if (page.length === 0) yield 0;
      for (const entry of page) {
        const { key } = entry;
        if (this.restRecords <= 0) {
          this.rests.set(erasure, [{ revision, range: { ...range, key } }]);
          return;
        }
        this.restRecords -= extraRowsOf(key);
        if (entry.modRevision <= revision) stored.index.delete(batch, key);
        // The links also lead to compacted records, which no later sweep would find without their successors.
        for (let place: Place | undefined = entry; place !== undefined; this.restRecords -= 1) {
          const address = stored.addressOf(place);
          const record = stored.table.get(sections.records + address);
          const previous: Place | undefined = record && linksIn(record).previous;
          if (place.modRevision <= revision) deleteVersion(batch, address);
          place = previous;
          yield key.length;
        }
      }
    }
    this.rests.set(erasure, []);
  }
}
