import { contains, type KeyRange } from './key-range.js';
import { latest, type Position, type VersionedStore } from './store.js';
import {
  hashBytes,
  isTombstone,
  noBytes,
  revisionOf,
  valueOf,
  type LeaseId,
  type Version,
} from './version.js';

export type Relation = 'equal' | 'greater' | 'less' | 'not-equal';

/** A condition on each key of a range. A range without keys behaves like a missing key, whose numbers are 0. */
export type Compare = { readonly range: KeyRange; readonly relation: Relation } & (
  | { readonly target: 'version' | 'create' | 'mod'; readonly operand: number }
  | { readonly target: 'lease'; readonly operand: LeaseId }
  /** Never holds for a missing key. */
  | { readonly target: 'value'; readonly operand: string }
);

export interface PutOperation {
  readonly kind: 'put';
  readonly key: string;
  /** Undefined: the value stays. */
  readonly value: string | undefined;
  /** Undefined: the key has none afterwards. */
  readonly lease: LeaseId | undefined;
  /** The key keeps its present lease; `lease` is undefined then. */
  readonly keepsLease: boolean;
}

export type TransactionOperation =
  | PutOperation
  | { readonly kind: 'delete'; readonly range: KeyRange }
  /** Changes nothing, but an unavailable revision refuses the transaction. Undefined: the state at its turn. */
  | { readonly kind: 'read'; readonly range: KeyRange; readonly revision: number | undefined }
  | { readonly kind: 'transaction'; readonly transaction: Transaction };

export interface Transaction {
  readonly compares: readonly Compare[];
  readonly success: readonly TransactionOperation[];
  readonly failure: readonly TransactionOperation[];
}

const storeRefusals = [
  'key-not-found',
  'lease-not-found',
  'lease-exists',
  'revision-compacted',
  'revision-in-future',
  /** The quota or an alarm forbids more data. */
  'no-space',
  /** The state version has no such operation. */
  'not-available',
  /** The following concern users and roles. */
  'permission-denied',
  'root-missing',
  'root-role-missing',
  'user-empty',
  'user-exists',
  'user-not-found',
  'role-empty',
  'role-exists',
  'role-not-found',
  'role-not-granted',
  'permission-missing',
  'permission-not-granted',
  'invalid-auth-change',
  'auth-full',
] as const;

/** Reasons to refuse an operation of the store. It has changed nothing then. */
export type StoreRefusal = (typeof storeRefusals)[number];

export const isStoreRefusal = (text: string): text is StoreRefusal =>
  storeRefusals.some((refusal) => refusal === text);

/** Decides whether the store may grow by a number of keys or leases, whose keys and values have `bytes` in all. */
export type Admission = (entries: number, bytes: number) => boolean;

/** Record of an operation. Enough to repeat the reply of a transaction from the history. */
export interface Outcome {
  /** Of the store behind the operation. */
  readonly revision: number;
  /** Number of changes, all with this revision. */
  readonly changes: number;
  /** Whether the compares held, for the transaction and for those nested in the branches taken, in order. */
  readonly succeeded: readonly boolean[];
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

export function holdsFor(compare: Compare, version: Version | undefined): boolean {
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

/** The versions in a range, now or at a position. */
function versionsOf(store: VersionedStore, range: KeyRange, at?: Position): Iterable<Version> {
  if (range.end !== undefined) return store.range(range, at);
  const version = store.get(range.key, at);
  return version === undefined ? [] : [version];
}

function holds(store: VersionedStore, compare: Compare): boolean {
  if (compare.range.end === undefined) return holdsFor(compare, store.peek(compare.range.key));
  let isEmpty = true;
  for (const version of store.range(compare.range)) {
    isEmpty = false;
    if (!holdsFor(compare, version)) return false;
  }
  return !isEmpty || holdsFor(compare, undefined);
}

/** The operations of the branches taken, in order, without the nested transactions around them. */
export type Taken = Exclude<TransactionOperation, { readonly kind: 'transaction' }>;

/** Decides all compares on the present state. */
function decide(store: VersionedStore, transaction: Transaction, succeeded: boolean[], taken: Taken[]): void {
  const isSuccess = transaction.compares.every((compare) => holds(store, compare));
  succeeded.push(isSuccess);
  for (const operation of isSuccess ? transaction.success : transaction.failure) {
    if (operation.kind === 'transaction') decide(store, operation.transaction, succeeded, taken);
    else taken.push(operation);
  }
}

/** Why a revision cannot be read; undefined if it can. */
export function revisionRefusal(
  { revision, compactRevision }: Pick<VersionedStore, 'revision' | 'compactRevision'>,
  requested: number,
): StoreRefusal | undefined {
  if (requested > revision) return 'revision-in-future';
  return requested < compactRevision ? 'revision-compacted' : undefined;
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
export function refusalOfTaken(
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
    putBytes += operation.key.length + (operation.value?.length ?? 0);
  }
  if (puts > 0 && admits?.(puts, putBytes) === false) return 'no-space';
  return undefined;
}

export function runTaken(store: VersionedStore, operation: Taken): void {
  switch (operation.kind) {
    case 'put': {
      const { key, value, lease, keepsLease } = operation;
      const before = value === undefined || keepsLease ? store.get(key, latest) : undefined;
      const valueBefore = before === undefined ? noBytes : valueOf(before);
      const newValue = value === undefined ? valueBefore : hashBytes(value);
      store.put(hashBytes(key), newValue, keepsLease ? before?.lease : lease);
      return;
    }
    case 'delete':
      store.delete(operation.range);
      return;
    case 'read':
  }
}

/**
 * Runs a transaction: decides all compares, nested ones too, on the state before it; then checks the operations of the
 * branches taken; then runs them in order. All changes have one revision. A refused transaction changes nothing.
 */
export function transact(
  store: VersionedStore,
  transaction: Transaction,
  admits?: Admission,
): Outcome | StoreRefusal {
  const succeeded: boolean[] = [];
  const taken: Taken[] = [];
  decide(store, transaction, succeeded, taken);
  const refusal = refusalOfTaken(store, taken, admits);
  if (refusal !== undefined) return refusal;
  for (const operation of taken) runTaken(store, operation);
  const changes = store.commit();
  return { revision: store.revision, changes, succeeded };
}

/** As `transact`, for a transaction without puts and deletions. It commits nothing, so it can run while a draft is written. */
export function evaluate(store: VersionedStore, transaction: Transaction): Outcome | StoreRefusal {
  const succeeded: boolean[] = [];
  const taken: Taken[] = [];
  decide(store, transaction, succeeded, taken);
  return refusalOfTaken(store, taken) ?? { revision: store.revision, changes: 0, succeeded };
}

/** What an operation read: for a read the keys, for a put or a deletion the versions that it ended. */
export interface OperationReply {
  readonly operation: TransactionOperation;
  readonly versions: readonly Version[];
  /** Of the store behind the operation. */
  readonly revision: number;
  /** Of a nested transaction. */
  readonly reply: TransactionReply | undefined;
}

export interface TransactionReply {
  readonly succeeded: boolean;
  readonly operations: readonly OperationReply[];
}

/**
 * Repeats the reply of a transaction from the history, also after later changes. Returns undefined if its revision is
 * compacted. So the record of a transaction needs no copy of what it read.
 * @param collect returns the versions that a read finds
 */
export function replyOf(
  store: VersionedStore,
  transaction: Transaction,
  outcome: Outcome,
  collect = (range: KeyRange, at: Position): readonly Version[] => [...versionsOf(store, range, at)],
): TransactionReply | undefined {
  const { revision, changes } = outcome;
  // The operations also need the state before the revision.
  if (revision - (changes > 0 ? 1 : 0) < store.compactRevision) return undefined;
  let oldest = revision;
  const succeeded = outcome.succeeded[Symbol.iterator]();
  let index = 0;
  /** The versions that the next changes ended, as far as these belong to the operation. */
  const ended = (isOwn: (change: Version) => boolean): readonly Version[] => {
    const versions: Version[] = [];
    if (index === changes) return versions;
    for (const { change, before } of store.changes(revision, index)) {
      if (change.modRevision !== revision || !isOwn(change)) break;
      index += 1;
      if (before !== undefined) versions.push(before);
    }
    return versions;
  };
  const read = (operation: Taken): readonly Version[] => {
    switch (operation.kind) {
      case 'put': {
        const own = index;
        return ended((change) => change.index === own);
      }
      case 'delete':
        // It left no key in its range, so a deletion that follows at once has none there.
        return ended((change) => isTombstone(change) && contains(operation.range, change.key));
      case 'read': {
        // Without changes of its own, the transaction saw all changes of the revision.
        const now: Position = { revision, index: changes === 0 ? Infinity : index, horizon: revision };
        if (operation.revision === undefined) return collect(operation.range, now);
        oldest = Math.min(oldest, operation.revision);
        return collect(operation.range, { revision: operation.revision, horizon: revision });
      }
    }
  };
  const reply = ({ success, failure }: Transaction): TransactionReply => {
    const isSuccess = succeeded.next().value === true;
    const operations = (isSuccess ? success : failure).map((operation): OperationReply => {
      const isTransaction = operation.kind === 'transaction';
      const nested = isTransaction ? reply(operation.transaction) : undefined;
      const versions = isTransaction ? [] : read(operation);
      const isUnchanged = changes > 0 && index === 0;
      return { operation, versions, revision: isUnchanged ? revision - 1 : revision, reply: nested };
    });
    return { succeeded: isSuccess, operations };
  };
  const repeated = reply(transaction);
  return oldest < store.compactRevision ? undefined : repeated;
}
