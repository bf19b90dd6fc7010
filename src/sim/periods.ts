import type { History, HistoryEntry } from '../check/history/history.js';
import type { WitnessOrder } from '../check/linearizable/witness.js';
import type { WriteOperation } from '../state/operation.js';
import type { ApplyOrder } from './monitors/apply-order.js';
import type { StoreChanges } from './monitors/store-changes.js';

/** The time of one cluster. The restore of a backup ends a period and begins the next. */
export interface Period {
  readonly beginMs: number;
  /** One Put for each entry of the backup that the cluster began with. */
  readonly initial: readonly WriteOperation[];
  /** What the restore added to the revision of the backup. Default: 0. */
  readonly revisionBump?: number;
  readonly applyOrder: ApplyOrder;
  /** Undefined if the engine has no versioned store. */
  readonly storeChanges?: StoreChanges;
}

/** The calls of one period, which must be linearizable on their own: writes after the backup are lost. */
export interface PeriodHistory {
  readonly history: History;
  readonly witnessOrder: WitnessOrder;
}

/** Assigns each call to the period in which it was executed. */
export function splitHistory(history: History, periods: readonly Period[]): PeriodHistory[] {
  const orders = periods.map(({ applyOrder }) => applyOrder.witnessOrder);
  const parts = periods.map(({ beginMs, initial }) => initial.map((put) => restoredEntry(put, beginMs)));
  for (const entry of history) {
    const index = periodOf(entry, periods, orders);
    const beginMs = periods[index ?? -1]?.beginMs ?? 0;
    parts[index ?? -1]?.push({ ...entry, calledAt: Math.max(entry.calledAt, beginMs) });
  }
  return parts.map((part, index) => ({
    history: part,
    witnessOrder: (write) => {
      const isRestored = periods[index]?.initial.some(
        ({ kind, key, value }) => kind === write.kind && key === write.key && value === write.value,
      );
      return isRestored === true ? -1 : orders[index]?.(write);
    },
  }));
}

/** The Put ends before the period begins, so that it precedes all calls. */
const restoredEntry = (operation: WriteOperation, beginMs: number): HistoryEntry => ({
  client: 'backup',
  operation,
  calledAt: beginMs - 2,
  end: { kind: 'answered', at: beginMs - 1, answer: { kind: 'put' } },
});

/** Undefined for a call in flight during a restore of which no effect is known. */
function periodOf(
  { operation, calledAt, end }: HistoryEntry,
  periods: readonly Period[],
  orders: readonly WitnessOrder[],
): number | undefined {
  const endedAt = end.kind === 'answered' ? end.at : (end.gaveUpAt ?? Infinity);
  const during = [...periods.keys()].filter(
    (index) =>
      (periods[index]?.beginMs ?? 0) <= endedAt && (periods[index + 1]?.beginMs ?? Infinity) > calledAt,
  );
  if (during.length === 1) return during[0];
  if (operation.kind === 'get') return undefined;
  const executedIn = during.find((index) => orders[index]?.(operation) !== undefined);
  return executedIn ?? (end.kind === 'answered' ? during.at(-1) : undefined);
}

/** A write that was executed in two periods: its client has sent it again after an unknown outcome. */
export function repeatedWrite(history: History, periods: readonly Period[]): WriteOperation | undefined {
  const orders = periods.map(({ applyOrder }) => applyOrder.witnessOrder);
  for (const { operation } of periods.length === 1 ? [] : history) {
    if (operation.kind === 'get') continue;
    if (orders.filter((order) => order(operation) !== undefined).length > 1) return operation;
  }
  return undefined;
}
