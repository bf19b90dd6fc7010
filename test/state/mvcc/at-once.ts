import * as evaluator from '../../../src/state/mvcc/evaluator.js';
import { atOnce } from '../../../src/runtime/time-slices.js';
import { runOperation, type StoreOperation } from '../../../src/state/mvcc/operation.js';
import type { VersionedStore } from '../../../src/state/mvcc/store.js';
import type { Transaction } from '../../../src/state/mvcc/transaction.js';

export const run = (store: VersionedStore, operation: StoreOperation) =>
  atOnce(runOperation(store, operation));

export const transact = (store: VersionedStore, transaction: Transaction) =>
  atOnce(evaluator.transact(store, transaction));
