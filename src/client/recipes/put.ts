/**
 * A put through the etcd API that keeps the lease of its key, as one of `KVService` does. etcd's Put either removes the lease, or keeps it
 * and requires the key to exist. The first form therefore runs only if the key has no lease, which is the usual case and takes one call.
 */
import { CallError, type CallReason } from '../../rpc/call-error.js';
import { ClerkError } from '../errors.js';
import type { Bytes, Transaction, TransactionResult } from '../store/requests.js';

/** Returns a handler that turns one certain refusal into its reason, and rethrows all other errors. */
const refusal =
  <Reason extends CallReason>(reason: Reason) =>
  (error: unknown): Reason => {
    const isCertain =
      error instanceof CallError || (error instanceof ClerkError && error.outcome === 'not-executed');
    if (isCertain && error.reason === reason) return reason;
    throw error;
  };

/** @param transact must fail after the deadline of the whole put, which ends the loop */
export async function putKeepingLease(
  transact: (transaction: Transaction) => Promise<TransactionResult>,
  key: string,
  value: Bytes,
): Promise<void> {
  const put = { put: key, value };
  for (;;) {
    const plain = await transact({ then: [{ ...put, ifLeased: 'fail' }] }).catch(refusal('ACCESS_DENIED'));
    if (plain !== 'ACCESS_DENIED' && plain.succeeded) return;
    const kept = await transact({ then: [{ ...put, ifLeased: 'keep' }] }).catch(refusal('KEY_NOT_FOUND'));
    if (kept !== 'KEY_NOT_FOUND') return;
    if (plain === 'ACCESS_DENIED') break;
  }
  // A user who may not read the key cannot compare its lease. The key was missing a moment ago.
  await transact({ then: [put] });
}
