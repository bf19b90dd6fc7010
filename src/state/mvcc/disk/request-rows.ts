import { rowsOf, type Table, type TableBatch } from '../../../runtime/table.js';
import { addressOf, after, sections } from './layout.js';

/** Encoded request ids. Once a later block exists, it does not change. */
export interface RequestBlock {
  /** The sequence of the first record. */
  readonly first: number;
  readonly records: Uint8Array;
}

const blocksPerStep = 32;

const rowOf = (first: number): string => sections.requestIds + addressOf(first);

/** Writes the blocks that are new or have grown, and deletes those that are forgotten. Yields 0 where it can pause. */
export function* putRequestBlocks(
  batch: TableBatch,
  table: Table,
  blocks: readonly RequestBlock[],
): Generator<number> {
  const end = rowOf(blocks[0]?.first ?? 0);
  for (let from: string | undefined = sections.requestIds; from !== undefined;) {
    from = table.scan(from, end, blocksPerStep, (name) => batch.delete(name));
    if (from !== undefined) yield 0;
  }
  // The table has all blocks up to the last one that it has in full.
  const stored = blocks.findLastIndex(
    ({ first, records }) => table.get(rowOf(first))?.length === records.length,
  );
  for (const [index, { first, records }] of blocks.slice(stored + 1).entries()) {
    batch.put(rowOf(first), records);
    if ((index + 1) % blocksPerStep === 0) yield 0;
  }
}

export function* requestBlocks(table: Table): Generator<RequestBlock> {
  for (const [name, records] of rowsOf({ table }, sections.requestIds, after(sections.requestIds)))
    yield { first: Buffer.from(name, 'latin1').readUIntBE(3, 6), records };
}
