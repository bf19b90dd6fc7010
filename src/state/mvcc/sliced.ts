import sortedBTree from 'sorted-btree';
import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import { oneKey, type KeyRange } from './key-range.js';
import { run, type StoreOperation } from './operation.js';
import { compareKeys, type VersionedStore } from './store.js';
import {
  holdsFor,
  refusalOfTaken,
  runTaken,
  type Admission,
  type Compare,
  type Outcome,
  type StoreRefusal,
  type Taken,
  type Transaction,
} from './transaction.js';
import type { LeaseId, Version } from './version.js';

// These functions have the effects and the results of those in operation.ts and transaction.ts, which short commands use because
// generators are slow. Nothing else may change the store between their slices.

/** The store that is changed in slices, and their budget. */
export interface Slicing {
  readonly store: VersionedStore;
  readonly budget: SliceBudget;
}

const comparedBytes = (compare: Compare): number => (compare.target === 'value' ? compare.operand.length : 0);

const writtenBytes = (operation: Taken): number =>
  operation.kind === 'put' ? operation.key.length + (operation.value?.length ?? 0) : 0;

/** A key whose pages come from the disk takes as long as this many in memory. */
const coldKeyItems = 32;

const itemsPerKey = ({ reader }: VersionedStore): number => (reader.isCold ? coldKeyItems : 1);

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
    budget.spend(itemsPerKey(store), key.length + bytesPerKey);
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
  for (const branch of [transaction.success, transaction.failure]) {
    for (const operation of branch) {
      if (budget.isSpent) return;
      if (operation.kind === 'transaction') spendOnTransaction(store, operation.transaction, budget);
      else if (operation.kind === 'delete') spendOnRange(store, operation.range, 0, budget);
      else if (operation.kind === 'put') budget.spend(1, writtenBytes(operation));
    }
  }
}

/** Spends the work that ending a lease would need now, as far as the budget reaches. */
export function spendOnLease(store: VersionedStore, id: LeaseId, budget: SliceBudget): void {
  for (const key of store.leases.keys(id)) {
    if (budget.isSpent) return;
    budget.spend(itemsPerKey(store), key.length);
  }
}

/** Visits the keys of a range in order, until `visit` returns false. Returns whether it never did. `visit` may change its key. */
function* everyKey(
  store: VersionedStore,
  range: KeyRange,
  bytesPerKey: number,
  budget: SliceBudget,
  visit: (version: Version) => boolean,
): Sliced<boolean> {
  budget.spend(1, range.key.length);
  for (let rest: KeyRange | undefined = range; rest !== undefined;) {
    if (budget.isSpent) yield;
    const versions: Version[] = [];
    let next: KeyRange | undefined;
    for (const [key, version] of store.reader.newest(rest)) {
      if (budget.isSpent) {
        next = { key, end: range.end };
        break;
      }
      budget.spend(itemsPerKey(store), key.length + bytesPerKey);
      if (version !== undefined) versions.push(version);
    }
    if (!versions.every(visit)) return false;
    rest = next;
  }
  return true;
}

function* allHold(store: VersionedStore, compares: readonly Compare[], budget: SliceBudget): Sliced<boolean> {
  for (const compare of compares) {
    let count = 0;
    const holds = yield* everyKey(store, compare.range, comparedBytes(compare), budget, (version) => {
      count += 1;
      return holdsFor(compare, version);
    });
    if (!holds || (count === 0 && !holdsFor(compare, undefined))) return false;
  }
  return true;
}

function* decide(
  store: VersionedStore,
  transaction: Transaction,
  decided: { readonly succeeded: boolean[]; readonly taken: Taken[] },
  budget: SliceBudget,
): Sliced<void> {
  const isSuccess = yield* allHold(store, transaction.compares, budget);
  decided.succeeded.push(isSuccess);
  for (const operation of isSuccess ? transaction.success : transaction.failure) {
    if (operation.kind === 'transaction') yield* decide(store, operation.transaction, decided, budget);
    else decided.taken.push(operation);
  }
}

function* transact(
  store: VersionedStore,
  transaction: Transaction,
  budget: SliceBudget,
  admits: Admission | undefined,
): Sliced<Outcome | StoreRefusal> {
  const succeeded: boolean[] = [];
  const taken: Taken[] = [];
  yield* decide(store, transaction, { succeeded, taken }, budget);
  const refusal = refusalOfTaken(store, taken, admits);
  if (refusal !== undefined) return refusal;
  store.beginDraft();
  for (const operation of taken) {
    if (operation.kind === 'delete') {
      yield* everyKey(store, operation.range, 0, budget, (version) => {
        store.deleteVersion(version);
        return true;
      });
    } else if (operation.kind === 'put') {
      if (budget.isSpent) yield;
      budget.spend(1, writtenBytes(operation));
      runTaken(store, operation);
    }
  }
  const changes = store.commit();
  return { revision: store.revision, changes, succeeded };
}

function* revokeLease(
  store: VersionedStore,
  id: LeaseId,
  budget: SliceBudget,
): Sliced<Outcome | StoreRefusal> {
  const lease = store.leases.get(id);
  if (lease === undefined) return 'lease-not-found';
  // Sorting an array cannot be interrupted.
  const sorted = new sortedBTree.default<string, undefined>(undefined, compareKeys);
  for (const key of store.leases.keys(id)) {
    if (budget.isSpent) yield;
    budget.spend(1, key.length);
    sorted.set(key, undefined);
  }
  store.beginDraft();
  for (const key of sorted.keys()) {
    if (budget.isSpent) yield;
    budget.spend(itemsPerKey(store), key.length);
    store.delete(oneKey(key));
  }
  const changes = store.commit();
  store.leases.remove(lease);
  return { revision: store.revision, changes, succeeded: [] };
}

/** As `run`. Between the slices, the store shows the state before the operation. */
export function* runInSlices(
  store: VersionedStore,
  operation: StoreOperation,
  budget: SliceBudget,
  admits?: Admission,
): Sliced<Outcome | StoreRefusal> {
  if (operation.kind === 'transaction') return yield* transact(store, operation.transaction, budget, admits);
  if (operation.kind === 'revoke-lease') return yield* revokeLease(store, operation.id, budget);
  return run(store, operation, admits);
}

/** As `expireLease`. */
export function* expireLeaseInSlices(
  store: VersionedStore,
  id: LeaseId,
  renewal: number,
  budget: SliceBudget,
): Sliced<boolean> {
  if (store.leases.get(id)?.renewal !== renewal) return false;
  yield* revokeLease(store, id, budget);
  return true;
}
