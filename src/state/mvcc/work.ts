/** Estimates the work of an operation before it runs, because only a long one is worth the cost of a draft (R22). */

import type { SliceBudget } from '../../runtime/time-slices.js';
import type { KeyRange } from './key-range.js';
import type { VersionedStore } from './store.js';
import type { Compare, Transaction, PutOperation, TransactionOperation } from './transaction.js';
import type { LeaseId } from './version.js';

export const comparedBytes = (compare: Compare): number =>
  compare.target === 'value' ? compare.operand.length : 0;

export const writtenBytes = ({ key, value }: PutOperation): number => key.length + (value?.length ?? 0);

/** Spends the work for the keys of a range, but stops counting when the budget is spent. */
function spendOnRange(
  store: VersionedStore,
  range: KeyRange,
  bytesPerKey: number,
  budget: SliceBudget,
): void {
  budget.spend(1, range.key.length + bytesPerKey);
  if (range.end === undefined) return;
  for (const [key] of store.reader.newest(range)) {
    if (budget.isSpent) return;
    budget.spend(store.reader.itemsPerKey, key.length + bytesPerKey);
  }
}

/** Spends the work that a transaction would need now with both of its branches, as far as the budget reaches. */
export function spendOnTransaction(
  store: VersionedStore,
  transaction: Transaction,
  budget: SliceBudget,
): void {
  for (const compare of transaction.compares) {
    if (budget.isSpent) return;
    spendOnRange(store, compare.range, comparedBytes(compare), budget);
  }
  spendOnBranch(store, transaction.success, budget);
  spendOnBranch(store, transaction.failure, budget);
}

function spendOnBranch(
  store: VersionedStore,
  branch: readonly TransactionOperation[],
  budget: SliceBudget,
): void {
  for (const operation of branch) {
    if (budget.isSpent) return;
    if (operation.kind === 'put') budget.spend(1, writtenBytes(operation));
    else if (operation.kind === 'transaction') spendOnTransaction(store, operation.transaction, budget);
    else if (operation.kind === 'delete') spendOnRange(store, operation.range, 0, budget);
  }
}

/** Spends the work that ending a lease would need now, as far as the budget reaches. */
export function spendOnLease(store: VersionedStore, id: LeaseId, budget: SliceBudget): void {
  for (const key of store.leases.keys(id)) {
    if (budget.isSpent) return;
    budget.spend(store.reader.itemsPerKey, key.length);
  }
}
