/** Estimates the work of an operation before it runs, because only a long one is worth the cost of a draft (R22). */

import type { SliceBudget } from '../../runtime/time-slices.js';
import type { KeyRange } from './key-range.js';
import type { VersionedStore } from './store.js';
import type { Transaction, PutOperation, TransactionOperation } from './transaction.js';
import { valueBytesOf, type LeaseId, type Version } from './version.js';

/** What a put counts against the quota. Part of every state version. */
export const writtenBytes = ({ key, value }: PutOperation): number => key.length + (value?.length ?? 0);

export const readBytes = (key: string, version: Version | undefined, readsValue: boolean): number =>
  key.length + (readsValue && version !== undefined ? valueBytesOf(version) : 0);

/** As `writtenBytes`, with the value that the put keeps. */
export const copiedBytes = (store: VersionedStore, put: PutOperation): number =>
  put.value === undefined ? readBytes(put.key, store.get(put.key), true) : writtenBytes(put);

/** Spends the work for the keys of a range, but stops counting when the budget is spent. */
function spendOnRange(
  store: VersionedStore,
  range: KeyRange,
  readsValues: boolean,
  budget: SliceBudget,
): void {
  budget.spend(1, range.key.length);
  if (range.end === undefined) {
    if (readsValues) budget.spend(0, readBytes('', store.get(range.key), true));
    return;
  }
  for (const [key, version] of store.backend.reader.newest(range)) {
    if (budget.isSpent) return;
    budget.spend(store.backend.reader.itemsPerKey, readBytes(key, version, readsValues));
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
    spendOnRange(store, compare.range, compare.target === 'value', budget);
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
    if (operation.kind === 'put') budget.spend(1, copiedBytes(store, operation));
    else if (operation.kind === 'transaction') spendOnTransaction(store, operation.transaction, budget);
    else if (operation.kind === 'delete') spendOnRange(store, operation.range, false, budget);
  }
}

/** Spends the work that ending a lease would need now, as far as the budget reaches. */
export function spendOnLease(store: VersionedStore, id: LeaseId, budget: SliceBudget): void {
  for (const key of store.leases.keys(id)) {
    if (budget.isSpent) return;
    budget.spend(store.backend.reader.itemsPerKey, key.length);
  }
}
