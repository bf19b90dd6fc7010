import { contains, type KeyRange } from './key-range.js';
import type { VersionReader } from './reader.js';
import type { Position, VersionedStore } from './store.js';
import { isTombstone, type LeaseId, type Version } from './version.js';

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
  /** Undefined: the value stays. Bytes are a part of the request or of the log entry, which the store copies. */
  readonly value: string | Buffer | undefined;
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

/** Whether the only operation is a deletion, so that its count is that of the changes. */
export const isLoneDeletion = ({ success, failure }: Transaction): boolean =>
  success.length === 1 && success[0]?.kind === 'delete' && failure.length === 0;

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
  /** The following concern changes of the quotas of prefixes. */
  'quota-nested',
  'quota-not-found',
  'quotas-full',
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

/** The history from which a reply is read. */
export interface ReplySource extends Pick<VersionedStore, 'compactRevision' | 'changes' | 'range' | 'get'> {
  readonly backend: { frozen(): VersionReader };
}

/** The versions in a range, now or at a position. */
function versionsOf(store: ReplySource, range: KeyRange, at?: Position): Iterable<Version> {
  if (range.end !== undefined) return store.range(range, at);
  const version = store.get(range.key, at);
  return version === undefined ? [] : [version];
}

/** The operations of the branches taken, in order, without the nested transactions around them. */
export type Taken = Exclude<TransactionOperation, { readonly kind: 'transaction' }>;

/** Why a revision cannot be read; undefined if it can. */
export function revisionRefusal(
  { revision, compactRevision }: Pick<VersionedStore, 'revision' | 'compactRevision'>,
  requested: number,
): StoreRefusal | undefined {
  if (requested > revision) return 'revision-in-future';
  return requested < compactRevision ? 'revision-compacted' : undefined;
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
  store: ReplySource,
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
        if (oldest < store.compactRevision) return [];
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
