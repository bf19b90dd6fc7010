import type { SliceBudget, Sliced } from '../runtime/time-slices.js';
import { formerWriteGrant, grantsOf, initialAuth, type Auth } from './auth/auth.js';
import { canWithdraw, changeAuth, type AuthChange } from './auth/changes.js';
import type { Changeover, Freeze, ImportSource, Relays } from './messages/changeover.js';
import { LeaseCoverage } from './auth/lease-coverage.js';
import type { ImportedChange, ImportedPart } from './mvcc/import.js';
import type { StoreOperation } from './mvcc/operation.js';
import type { VersionedStore } from './mvcc/store.js';
import type { StoreRefusal, TransactionOperation } from './mvcc/transaction.js';
import type { LeaseId } from './mvcc/version.js';
import type { PrefixUse } from './quotas/meter.js';
import type { QuotaTable } from './quotas/table.js';
import type { Owner } from './auth/owner.js';
import type { DataOrigin, Sharding, ShardMap } from './messages/shards.js';
import type { StateVersion } from './versions.js';

/** The part of the replicated state that decides who may use which keys of the store, from state version 7 on. Immutable. */
export interface Administration {
  /** Counts the changes that can withdraw a permission. A write that was checked before the last of them is rejected (R23). */
  readonly fence: number;
  readonly auth: Auth;
  /** While true, the store is closed to clients and no lease expires. */
  readonly isImporting: boolean;
  readonly importRun: string;
  readonly importStep: number;
  /** The unapplied changes of a revision that continues in the next step of the import. */
  readonly pending: readonly ImportedChange[];
  /** Absent unless the store already has the start of that revision. */
  readonly importedPart?: ImportedPart | undefined;
  /** Absent unless an import has fenced its source. */
  readonly changeover?: Changeover | undefined;
  /** Absent unless an unfinished import was claimed. */
  readonly source?: ImportSource | undefined;
  /** Absent unless a relay has opened for an unfinished import, or has recorded its route after one. */
  readonly relays?: Relays | undefined;
  /** Absent unless the store is closed for a return to etcd; see freeze.ts. */
  readonly freeze?: Freeze | undefined;
  /** Absent in a cluster without shards. */
  readonly sharding?: Sharding | undefined;
  /** Absent unless the cluster was restored from a file. */
  readonly origin?: DataOrigin | undefined;
  /** Absent unless the cluster was restored from a known history; see history-id.ts. */
  readonly parentHistoryId?: string | undefined;
  /** Only in a backup of several groups. */
  readonly layout?: ShardMap | undefined;
  /** Absent before state version 19; see batch-order.ts. */
  readonly lastBatches?: readonly LastBatch[] | undefined;
  /** Absent until the first quota of a prefix is set. */
  readonly quotas?: QuotaTable | undefined;
  /** Only in a snapshot, and valid only for its store. A running state has them in its `QuotaMeter`. */
  readonly prefixUses?: readonly PrefixUse[] | undefined;
}

export interface LastBatch {
  readonly origin: number;
  readonly incarnation: string;
  readonly number: number;
}

export const initialAdministration: Administration = {
  fence: 0,
  auth: initialAuth,
  isImporting: false,
  importRun: '',
  importStep: 0,
  pending: [],
};

/** Whether clients are rejected, and no lease expires. */
export const isClosed = ({ isImporting, freeze }: Administration): boolean =>
  isImporting || freeze !== undefined;

/** Whether the members of a restored cluster have yet to agree on their first revision. */
export const isProvisional = ({ origin }: Administration): boolean => origin?.isProvisional === true;

/** Says why the store is closed; empty if it is open. */
export function closureOf({ isImporting, freeze }: Administration): string {
  if (freeze?.successorClusterId !== undefined)
    return 'closed to clients for good: it is handed over to etcd';
  if (freeze !== undefined) return 'closed to clients: `synod migrate-back` has frozen it';
  return isImporting ? 'closed to clients until `synod migrate` completes' : '';
}

/**
 * Whether only an access file can decide who may use the store. An unfinished import has rules of its own, under which a replica needs no
 * file; see `checkCopyAccess`.
 */
export const needsAccessFile = ({ auth, isImporting }: Administration): boolean =>
  auth.isProtected === true && !auth.isEnabled && !isImporting;

export const missingAccessFile =
  'an access file protects this cluster, and this replica has none; restart it with --access FILE';

/** How the permissions for a write were checked by the replica that received it. */
export interface Issuer {
  readonly fence: number;
  /** Empty unless the client is a user of `Auth`. */
  readonly user: string;
  readonly owner?: Owner;
}

/** Announces a token to all replicas. It does not change the state. */
export interface Login {
  readonly kind: 'log-in';
  readonly user: string;
  readonly tokenHash: string;
  /** The revision of `Auth` at which the password was checked. */
  readonly revision: number;
}

export function withAuthChange(before: Administration, change: AuthChange): Administration | StoreRefusal {
  const auth = changeAuth(before.auth, change);
  if (typeof auth === 'string') return auth;
  if (auth === before.auth) return before;
  return { ...before, auth, fence: before.fence + Number(canWithdraw(before.auth, change)) };
}

export function leasesOf(operation: StoreOperation | TransactionOperation): LeaseId[] {
  if (operation.kind === 'revoke-lease') return [operation.id];
  if (operation.kind === 'put') return operation.lease === undefined ? [] : [operation.lease];
  if (operation.kind !== 'transaction') return [];
  const { success, failure } = operation.transaction;
  return [...success, ...failure].flatMap(leasesOf);
}

/** A lease can gain keys after the write of a user was checked, which the fence does not show. Returns undefined if the write may run. */
export function* leaseDenial(
  { auth }: Administration,
  { user }: Issuer,
  operation: StoreOperation,
  store: VersionedStore,
  version: StateVersion,
  budget?: SliceBudget,
): Sliced<{ readonly kind: 'stored'; readonly outcome: StoreRefusal } | undefined> {
  const grants = grantsOf(auth, user);
  const ids = leasesOf(operation);
  if (grants.isAdmin || ids.length === 0) return undefined;
  const write = version.ignoresEmptyPermissionKeys ? grants.write : formerWriteGrant(auth, user);
  for (const id of new Set(ids)) {
    const check = LeaseCoverage.of(store).keyOutside(id, write);
    let step = check.next();
    for (; step.done !== true; step = check.next()) {
      budget?.spend(1, 0);
      if (budget?.isSpent) yield;
    }
    if (step.value !== undefined) return { kind: 'stored', outcome: 'permission-denied' };
  }
  return undefined;
}
