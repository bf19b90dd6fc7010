/** A put in a transaction is etcd's Put, which either removes the lease of its key, or keeps it and requires the key to exist. */
import type { CallLimits } from '../../client/calls/retry-loop.js';
import type { Clerk } from '../../client/clerk.js';
import { ClerkError } from '../../client/errors.js';
import type { Step, Transaction, TransactionResult } from '../../client/store/requests.js';

/** Each further attempt needs another client to delete a leased key at just that moment. */
const attemptLimit = 100;

/** A user who may only write a key cannot learn of its lease. @throws ClerkError */
async function hasLease(key: string, clerk: Clerk, limits: CallLimits): Promise<boolean> {
  try {
    return (await clerk.entry(key, limits))?.leaseId !== undefined;
  } catch (error) {
    if (error instanceof ClerkError && error.reason === 'ACCESS_DENIED') return false;
    throw error;
  }
}

async function keepingLeases(steps: readonly Step[], clerk: Clerk, limits: CallLimits): Promise<Step[]> {
  const changed: Step[] = [];
  for (const step of steps) {
    const keeps = 'put' in step && (await hasLease(step.put, clerk, limits));
    changed.push(keeps ? { ...step, ifLeased: 'keep' } : step);
  }
  return changed;
}

/** Runs a transaction whose puts keep the leases of their keys. It never names a lease, which could belong to a former holder by then. @throws ClerkError */
export async function transactKeepingLeases(
  transaction: Transaction,
  clerk: Clerk,
  limits: CallLimits,
): Promise<TransactionResult> {
  for (let attempt = 1; ; attempt += 1) {
    const then = await keepingLeases(transaction.then, clerk, limits);
    const otherwise = await keepingLeases(transaction.else ?? [], clerk, limits);
    try {
      return await clerk.transaction({ ...transaction, then, else: otherwise }, limits);
    } catch (error) {
      const isDeleted =
        error instanceof ClerkError && error.reason === 'KEY_NOT_FOUND' && error.outcome === 'not-executed';
      if (!isDeleted || attempt === attemptLimit) throw error;
    }
  }
}
