/** Opens the store in a state file, and keeps the rest of the state beside it as bytes; see state/snapshot/rest.ts. */

import { rowsOf, type Table, type TableBatch } from '../../../runtime/table.js';
import type { Chunk } from '../chunk.js';
import { History } from '../history.js';
import type { Leases } from '../leases.js';
import { emptyTree, VersionedStore, type RestoredStore } from '../store.js';
import type { StoreTotals } from '../view.js';
import { readCounters } from './counters.js';
import { KeyCounts } from './key-counts.js';
import { addressOf, after, readChunk, sections } from './layout.js';
import { indexedKeysOf, readDeletions } from './pending-deletions.js';
import { readErasures } from './purge.js';
import { StoredVersions } from './stored-versions.js';

export { putRequestBlocks, requestBlocks, type RequestBlock } from './request-rows.js';
export { verifyStore } from './verify.js';

/** Returns a store whose versions are all in a state file. */
export function storeOver(
  stored: StoredVersions,
  totals: StoreTotals & Pick<RestoredStore, 'erasures'>,
  chunks: Chunk[],
  leases: Leases,
): VersionedStore {
  const history = new History(totals.historyRevision, totals.limits, chunks);
  const store = new VersionedStore({ ...totals, leases, history, newest: emptyTree() });
  store.backend.evict(stored);
  return store;
}

/** Reads the counters, the chunks, the spans, the deferred deletions and the erasures, but no key. @throws TableDamage */
export function openStore(table: Table, leases: Leases): VersionedStore {
  const { totals, progress } = readCounters(table);
  const { historyRevision } = totals;
  const rows = rowsOf({ table }, sections.chunks + addressOf(historyRevision), after(sections.chunks));
  const chunks = Array.from(rows, ([, value]) => readChunk(value));
  if (chunks[0]?.firstRevision !== historyRevision)
    throw table.damaged('the start of its history is missing');
  const deletions = readDeletions(table);
  const counts = KeyCounts.read(table, totals.keyCount + indexedKeysOf(deletions));
  const stored = new StoredVersions(table, progress, historyRevision, counts, deletions);
  return storeOver(stored, { ...totals, erasures: readErasures(table) }, chunks, leases);
}

/** Replaces the digest of the state, and the chunks with everything but its versions. Yields the bytes of each chunk. */
export function* putRestRows(
  batch: TableBatch,
  table: Table,
  digest: Uint8Array,
  chunks: Iterable<Uint8Array>,
): Generator<number> {
  batch.put(sections.rest, digest);
  let count = 0;
  for (const chunk of chunks) {
    batch.put(sections.rest + addressOf(count), chunk);
    count += 1;
    yield chunk.length;
  }
  for (const [name] of rowsOf({ table }, sections.rest + addressOf(count), after(sections.rest)))
    batch.delete(name);
}

export function* restChunks(table: Table): Generator<Uint8Array> {
  for (const [, chunk] of rowsOf({ table }, sections.rest + addressOf(0), after(sections.rest))) yield chunk;
}

export const hasDigest = (table: Table, digest: Uint8Array): boolean =>
  table.get(sections.rest)?.equals(digest) === true;
