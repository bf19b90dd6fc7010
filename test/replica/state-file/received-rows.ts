import { IncomingRows } from '../../../src/replica/state-file/incoming-rows.js';
import { rowsOf, TableBatch } from '../../../src/runtime/table.js';
import type { PairedStates } from './paired-states.js';

export const rowsIn = (pair: PairedStates) => [...rowsOf(pair.files.current!, '\0', '\xff')];

/** Sends the rows of the file and then further changes. All of them get valid checksums, as after a fault in the sender's memory. */
export async function receive(pair: PairedStates, damage: (batch: TableBatch) => void) {
  const batch = new TableBatch();
  for (const [key, value] of rowsIn(pair)) batch.put(key, value);
  damage(batch);
  const incoming = new IncomingRows(pair.state, pair.keeper.options, 0);
  try {
    await incoming.take(Buffer.concat(batch.parts()));
    await incoming.finish();
    await incoming.install();
  } finally {
    await incoming.cancel();
  }
}
