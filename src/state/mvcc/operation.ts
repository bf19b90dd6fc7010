import type { SliceBudget, Sliced } from '../../runtime/time-slices.js';
import { transact, type WriteGuard } from './evaluator.js';
import { withPrefix } from './key-range.js';
import { deleteLeased } from './large-deletions.js';
import { isTimed, type Lease, type LeaseShare } from './leases.js';
import type { VersionedStore } from './store.js';
import {
  revisionRefusal,
  type Admission,
  type Outcome,
  type StoreRefusal,
  type Transaction,
} from './transaction.js';
import type { LeaseId } from './version.js';

/** An operation that runs once for each write of a session. */
export type StoreOperation =
  | { readonly kind: 'transaction'; readonly transaction: Transaction }
  /** Gives up what is superseded at the revision. */
  | { readonly kind: 'compact'; readonly revision: number }
  | { readonly kind: 'grant-lease'; readonly id: LeaseId; readonly ttlSeconds: number }
  /** Ends a lease and deletes its keys. */
  | { readonly kind: 'revoke-lease'; readonly id: LeaseId };

/** Runs an operation, or refuses it and changes nothing. It pauses as evaluator.ts describes. */
export const runOperation = (
  store: VersionedStore,
  operation: StoreOperation,
  admits?: Admission,
  budget?: SliceBudget,
  guard?: WriteGuard,
): Sliced<Outcome | StoreRefusal> =>
  operation.kind === 'transaction'
    ? transact(store, operation.transaction, admits, budget, guard)
    : runOther(store, operation, admits, budget);

function* runOther(
  store: VersionedStore,
  operation: Exclude<StoreOperation, { readonly kind: 'transaction' }>,
  admits?: Admission,
  budget?: SliceBudget,
): Sliced<Outcome | StoreRefusal> {
  switch (operation.kind) {
    case 'compact': {
      const { revision } = operation;
      if (revision <= store.compactRevision) return 'revision-compacted';
      const refusal = revisionRefusal(store, revision);
      if (refusal !== undefined) return refusal;
      store.compact(revision);
      return unchanged(store);
    }
    case 'grant-lease':
      if (store.leases.get(operation.id) !== undefined) return 'lease-exists';
      if (admits?.(1, 0) === false) return 'no-space';
      store.leases.renew(operation.id, operation.ttlSeconds, firstShare(store));
      return unchanged(store);
    case 'revoke-lease':
      return yield* revokeLease(store, operation.id, budget);
  }
}

const firstShare = ({ lane, leases }: VersionedStore): LeaseShare | undefined =>
  lane === undefined
    ? undefined
    : { grant: leases.lastRenewal + 1, spans: [], isEnding: false, isCopy: false };

export const unchanged = ({ revision }: VersionedStore): Outcome => ({ revision, changes: 0, succeeded: [] });

function* revokeLease(
  store: VersionedStore,
  id: LeaseId,
  budget?: SliceBudget,
): Sliced<Outcome | StoreRefusal> {
  const lease = store.leases.get(id);
  if (lease === undefined) return 'lease-not-found';
  yield* deleteLeased(store, id, withPrefix(''), budget);
  const changes = store.commit();
  store.leases.remove(lease, changes > 0);
  return { revision: store.revision, changes, succeeded: [] };
}

/** Renews the leases that exist, and returns their ids. A held lease stays as it is. */
export function renewLeases(
  store: VersionedStore,
  ids: readonly LeaseId[],
  isHeld?: (lease: Lease) => boolean,
): LeaseId[] {
  return ids.filter((id) => {
    const lease = store.leases.get(id);
    if (lease === undefined || !isTimed(lease)) return false;
    if (isHeld?.(lease) !== true) store.leases.renew(id, lease.ttlSeconds, lease.share);
    return true;
  });
}

/** Revokes a lease, unless it was renewed after the renewal whose time has passed. */
export function* expireLease(
  store: VersionedStore,
  id: LeaseId,
  renewal: number,
  budget?: SliceBudget,
): Sliced<boolean> {
  if (store.leases.get(id)?.renewal !== renewal) return false;
  yield* revokeLease(store, id, budget);
  return true;
}
