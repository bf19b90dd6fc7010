/**
 * Evaluates transactions. A range can hold any number of keys, and the replica must send heartbeats meanwhile, so the functions are
 * generators that pause when their budget is spent. Without a budget they never pause. With one, the changes go into a draft, so that
 * readers see all of them or none (R22). The result does not depend on the pauses, and nothing else may change the store during them.
 */

import {
  atOnce,
  defaultSliceLimits,
  SliceBudget,
  type Sliced,
  type Steps,
} from '../../runtime/time-slices.js';
import type { KeyRange } from './key-range.js';
import { deferRange } from './large-deletions.js';
import { deleteKey, latest, type VersionedStore } from './store.js';
import {
  revisionRefusal,
  type Compare,
  type Taken,
  type Transaction,
  type Admission,
  type Outcome,
  type StoreRefusal,
  type PutOperation,
  type Relation,
} from './transaction.js';
import { hashBytes, revisionOf, type Version } from './version.js';
import { copiedBytes, readBytes, writtenBytes } from './work.js';

/** Visits the keys of a compare until `visit` returns false, and returns whether it never did. */
export type Scan = (compare: Compare, visit: (version: Version) => boolean) => Sliced<boolean>;

/** Can reject a valid transaction by the operations of its branches taken. */
export interface WriteGuard {
  admits(taken: readonly Taken[], budget: SliceBudget | undefined): Sliced<boolean>;
}

export interface Decision {
  /** See `Outcome`. */
  readonly succeeded: boolean[];
  readonly taken: Taken[];
}

/**
 * Decides all compares, nested ones too, and adds the branches taken to `decision`.
 * @param store looks up single keys, which cannot pause. Without it, they are scanned too
 */
export function* decide(
  transaction: Transaction,
  decision: Decision,
  scan: Scan,
  store?: VersionedStore,
): Sliced<void> {
  let isSuccess = true;
  for (const compare of transaction.compares) {
    const { key, end } = compare.range;
    isSuccess =
      store && end === undefined ? holdsFor(compare, store.get(key)) : yield* holdsInRange(compare, scan);
    if (!isSuccess) break;
  }
  decision.succeeded.push(isSuccess);
  for (const operation of isSuccess ? transaction.success : transaction.failure) {
    if (operation.kind === 'transaction') yield* decide(operation.transaction, decision, scan, store);
    else decision.taken.push(operation);
  }
}

function* holdsInRange(compare: Compare, scan: Scan): Sliced<boolean> {
  let count = 0;
  const holds = yield* scan(compare, (version) => {
    count += 1;
    return holdsFor(compare, version);
  });
  return count === 0 ? holdsFor(compare, undefined) : holds;
}

/**
 * Runs a transaction: decides its compares on the state before it, checks the operations of the branches taken, and runs them in order.
 * All changes have one revision. A refused transaction changes nothing.
 */
export function* transact(
  store: VersionedStore,
  transaction: Transaction,
  admits?: Admission,
  budget?: SliceBudget,
  guard?: WriteGuard,
): Sliced<Outcome | StoreRefusal> {
  const decision: Decision = { succeeded: [], taken: [] };
  const scan: Scan = (compare, visit) =>
    scanNewest(store, compare.range, compare.target === 'value', budget, visit);
  yield* decide(transaction, decision, scan, budget ? undefined : store);
  // The guard precedes `admits`, which can raise the alarm.
  const isGuarded = guard !== undefined && refusalOfTaken(store, decision.taken) === undefined;
  if (isGuarded && !(yield* guard.admits(decision.taken, budget))) return 'no-space';
  const refusal = refusalOfTaken(store, decision.taken, admits);
  if (refusal !== undefined) return refusal;
  const range = store.backend.canDefer ? onlyDeletionOf(decision.taken) : undefined;
  if (range === undefined || !(yield* deferRange(store, range, budget))) {
    if (budget) store.beginDraft();
    for (const operation of decision.taken) {
      if (operation.kind === 'read') continue;
      if (budget?.isSpent) yield;
      if (operation.kind === 'put') {
        budget?.spend(1, copiedBytes(store, operation));
        put(store, operation);
      } else yield* deleteRange(store, operation.range, budget);
    }
  }
  const changes = store.commit();
  return { revision: store.revision, changes, succeeded: decision.succeeded };
}

/** The range of a deletion that is the only change of a transaction. */
function onlyDeletionOf(taken: readonly Taken[]): KeyRange | undefined {
  let range: KeyRange | undefined;
  for (const operation of taken) {
    if (operation.kind === 'read') continue;
    if (operation.kind === 'put' || range !== undefined) return undefined;
    range = operation.range;
  }
  return range;
}

/** Evaluates a transaction without puts and deletions at once. It commits nothing, so it can run while a draft is written. */
export function evaluate(store: VersionedStore, transaction: Transaction): Outcome | StoreRefusal {
  const decision: Decision = { succeeded: [], taken: [] };
  atOnce(decide(transaction, decision, ({ range }, visit) => visitEach(store.range(range), visit), store));
  return (
    refusalOfTaken(store, decision.taken) ?? {
      revision: store.revision,
      changes: 0,
      succeeded: decision.succeeded,
    }
  );
}

/** A scan that can pause after each step. */
export function* visitEach(steps: Steps<Version>, visit: (version: Version) => boolean): Sliced<boolean> {
  for (const version of steps) {
    if (version !== undefined && !visit(version)) return false;
    yield;
  }
  return true;
}

function put(store: VersionedStore, { key, value, lease, keepsLease }: PutOperation): void {
  store.put(
    hashBytes(key),
    value === undefined ? undefined : hashBytes(value),
    keepsLease ? store.get(key, latest)?.lease : lease,
  );
}

function* deleteRange(store: VersionedStore, range: KeyRange, budget: SliceBudget | undefined): Sliced<void> {
  if (range.end === undefined) {
    budget?.spend(store.backend.reader.itemsPerKey, range.key.length);
    deleteKey(store, range.key);
    return;
  }
  yield* scanNewest(store, range, false, budget, (version) => {
    store.delete(version);
    return true;
  });
}

/** Visits the keys of a range in order, until `visit` returns false. Returns whether it never did. `visit` may change its key. */
function* scanNewest(
  store: VersionedStore,
  range: KeyRange,
  readsValues: boolean,
  budget: SliceBudget | undefined,
  visit: (version: Version) => boolean,
): Sliced<boolean> {
  budget?.spend(1, range.key.length);
  for (let rest: KeyRange | undefined = range; rest !== undefined;) {
    if (budget?.isSpent) yield;
    const versions: Version[] = [];
    // A page bounds the memory of a scan that has no budget, as during the replay at a start.
    const page = new SliceBudget(defaultSliceLimits);
    let next: KeyRange | undefined;
    for (const [key, version] of store.backend.reader.newest(rest)) {
      if (budget?.isSpent || page.isSpent) {
        next = { key, end: range.end };
        break;
      }
      budget?.spend(store.backend.reader.itemsPerKey, readBytes(key, version, readsValues));
      page.spend(1, key.length);
      if (version !== undefined) versions.push(version);
    }
    if (!versions.every(visit)) return false;
    rest = next;
  }
  return true;
}

function refusalOf(store: VersionedStore, operation: Taken): StoreRefusal | undefined {
  switch (operation.kind) {
    case 'put': {
      const { key, value, lease, keepsLease } = operation;
      const needsKey = value === undefined || keepsLease;
      if (needsKey && store.get(key) === undefined) return 'key-not-found';
      return lease !== undefined && !store.leases.accepts(lease, key) ? 'lease-not-found' : undefined;
    }
    case 'read':
      return operation.revision === undefined ? undefined : revisionRefusal(store, operation.revision);
    case 'delete':
      return undefined;
  }
}

/** Checks the operations of the branches taken, before any of them runs. */
function refusalOfTaken(
  store: VersionedStore,
  taken: readonly Taken[],
  admits?: Admission,
): StoreRefusal | undefined {
  let puts = 0;
  let putBytes = 0;
  for (const operation of taken) {
    const refusal = refusalOf(store, operation);
    if (refusal !== undefined) return refusal;
    if (operation.kind !== 'put') continue;
    puts += 1;
    putBytes += writtenBytes(operation);
  }
  if (puts > 0 && admits?.(puts, putBytes) === false) return 'no-space';
  return undefined;
}

const relate = (relation: Relation, order: number): boolean => {
  switch (relation) {
    case 'equal':
      return order === 0;
    case 'greater':
      return order > 0;
    case 'less':
      return order < 0;
    case 'not-equal':
      return order !== 0;
  }
};

const order = <Value extends number | bigint | string>(one: Value, other: Value): number =>
  one < other ? -1 : one > other ? 1 : 0;

function holdsFor(compare: Compare, version: Version | undefined): boolean {
  const { relation } = compare;
  switch (compare.target) {
    case 'version':
      return relate(relation, order(version?.version ?? 0, compare.operand));
    case 'create':
      return relate(relation, order(version?.createRevision ?? 0, compare.operand));
    case 'mod':
      return relate(relation, order(version === undefined ? 0 : revisionOf(version), compare.operand));
    case 'lease':
      return relate(relation, order(BigInt(version?.lease ?? 0), BigInt(compare.operand)));
    case 'value':
      return version !== undefined && relate(relation, order(version.value, compare.operand));
  }
}
