import { rowsOf, type Table, type TableBatch } from '../../../runtime/table.js';
import type { Chunk } from '../chunk.js';
import { History } from '../history.js';
import type { Leases } from '../leases.js';
import { emptyTree, VersionedStore, type RestoredStore } from '../store.js';
import type { StoreTotals } from '../view.js';
import { KeyCounts } from './key-counts.js';
import { addressOf, after, numbersIn, putNumbers, readChunk, sections } from './layout.js';
import { indexedKeysOf, readDeletions } from './pending-deletions.js';
import { readErasures } from './purge.js';
import { StoredVersions, type FileProgress } from './stored-versions.js';

export function putCounters(batch: TableBatch, store: StoreTotals, file: FileProgress): void {
  putNumbers(batch, sections.counters, [
    ...[
      store.revision,
      store.compactRevision,
      store.historyRevision,
      store.limits.historyBytes,
      store.limits.chunkBytes,
    ],
    ...[store.versionCount, store.sum.first, store.sum.second, store.keyCount, store.liveBytes],
    ...[file.baseRevision, file.nextNumber, file.swept.modRevision, file.swept.number],
  ]);
}

/** Returns a store whose versions are all in a state file. */
export function storeOver(
  stored: StoredVersions,
  totals: StoreTotals & Pick<RestoredStore, 'erasures'>,
  chunks: Chunk[],
  leases: Leases,
): VersionedStore {
  const history = new History(totals.historyRevision, totals.limits, chunks);
  const store = new VersionedStore({ ...totals, leases, history, newest: emptyTree() });
  store.evict(stored);
  return store;
}

/** Reads the counters, the chunks, the spans, the deferred deletions and the erasures, but no key. @throws TableDamage */
export function openStore(table: Table, leases: Leases): VersionedStore {
  const bytes = table.get(sections.counters);
  if (bytes === undefined) throw table.damaged('it has no counters');
  const next = numbersIn(bytes);
  const totals: StoreTotals = {
    ...{
      revision: next(),
      compactRevision: next(),
      historyRevision: next(),
      limits: { historyBytes: next(), chunkBytes: next() },
    },
    ...{ versionCount: next(), sum: { first: next(), second: next() }, keyCount: next(), liveBytes: next() },
  };
  const { revision, historyRevision } = totals;
  const progress = {
    revision,
    baseRevision: next(),
    nextNumber: next(),
    swept: { modRevision: next(), number: next() },
  };
  const rows = rowsOf({ table }, sections.chunks + addressOf(historyRevision), after(sections.chunks));
  const chunks = Array.from(rows, ([, value]) => readChunk(value));
  if (chunks[0]?.firstRevision !== historyRevision)
    throw table.damaged('the start of its history is missing');
  const deletions = readDeletions(table);
  const counts = KeyCounts.read(table, totals.keyCount + indexedKeysOf(deletions));
  const stored = new StoredVersions(table, progress, historyRevision, counts, deletions);
  return storeOver(stored, { ...totals, erasures: readErasures(table) }, chunks, leases);
}
