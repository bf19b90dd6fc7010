import type { Table, TableBatch } from '../../../runtime/table.js';
import type { StoreTotals } from '../view.js';
import { numbersIn, putNumbers, sections } from './layout.js';
import type { FileProgress } from './stored-versions.js';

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

/** @throws TableDamage */
export function readCounters(table: Table): {
  readonly totals: StoreTotals;
  readonly progress: FileProgress;
} {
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
  const progress = {
    revision: totals.revision,
    baseRevision: next(),
    nextNumber: next(),
    swept: { modRevision: next(), number: next() },
  };
  return { totals, progress };
}
