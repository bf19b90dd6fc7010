/**
 * A call of `Lock` or `Campaign` writes an existing key again before it relies on it (see api/etcd/lock-queue.ts). That must work with a
 * full quota, so the store admits such a write. It adds only to the history, and only a few times for each key.
 */

import type { StoreOperation } from '../mvcc/operation.js';
import type { VersionedStore } from '../mvcc/store.js';

/** A key that has been written this often is subject to the quota again. The number is part of the state version. */
export const claimVersionLimit = 8;

/** Whether an operation only writes the key of a claim again, with the value that it has and the lease that it is named after. */
export function isFreeRewrite(store: VersionedStore, operation: StoreOperation): boolean {
  if (operation.kind !== 'transaction') return false;
  const { compares, success, failure } = operation.transaction;
  const [put] = success;
  if (put?.kind !== 'put' || put.value !== undefined || put.lease === undefined) return false;
  if (compares.length === 0 || success.length > 1 || failure.length > 0) return false;
  if (!put.key.endsWith(`/${BigInt(put.lease).toString(16)}`)) return false;
  return (store.get(put.key)?.version ?? 0) < claimVersionLimit;
}
