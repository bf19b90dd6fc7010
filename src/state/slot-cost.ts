/**
 * A batch limits the length of its commands, but a short command can cost any amount when it is applied: it can end a lease, delete a
 * range, or copy a stored value. The changes of a slot stay in memory until the slot has ended, so their sum needs a limit too.
 *
 * From state version 15 on, a slot runs such commands only until their cost reaches `slotLimitBytes`. It postpones the others, which
 * changes nothing, and their proposers submit them again. The cost follows from the replicated state alone, so all replicas postpone the
 * same commands (R25). The first one always runs, and plain puts are never postponed.
 */

import { SliceBudget } from '../runtime/time-slices.js';
import { leaseDenial, type Administration } from './administration.js';
import { authChangeItems } from './auth/auth.js';
import type { VersionedStore } from './mvcc/store.js';
import type { Transaction, TransactionOperation } from './mvcc/transaction.js';
import type { LeaseId } from './mvcc/version.js';
import { spendOnLease, spendOnTransaction } from './mvcc/work.js';
import { postponed, type Result } from './operation.js';
import { mayErase, noResult } from './shards/commands.js';
import type { StateVersion } from './versions.js';
import type { Entry } from './writes/entry.js';

/** Part of the state version. It equals about 23,000 deleted keys of 20 bytes. */
export const slotLimitBytes = 8 * 2 ** 20;

const actionOf = (entry: Entry) => (entry.kind === 'write' ? entry.operation : entry.command);

/** Returns the lease whose keys a command deletes. */
function endedLease(action: ReturnType<typeof actionOf>): LeaseId | undefined {
  if (action.kind === 'revoke-lease' || action.kind === 'expire-lease') return action.id;
  const step = action.kind === 'shard' ? action.command.kind : undefined;
  return step?.$case === 'lease' && step.value.kind?.$case === 'end' ? step.value.lease?.id : undefined;
}

const amplifiesAnyBranch = ({ success, failure }: Transaction): boolean =>
  success.some(amplifiesOperation) || failure.some(amplifiesOperation);

function amplifiesOperation(operation: TransactionOperation): boolean {
  if (operation.kind === 'put') return operation.value === undefined;
  if (operation.kind === 'delete') return operation.range.end !== undefined;
  return operation.kind === 'transaction' && amplifiesAnyBranch(operation.transaction);
}

/** Whether the memory that a command needs depends on the stored data, and not only on its own length. Part of the state version. */
export function isAmplified(entry: Entry): boolean {
  const action = actionOf(entry);
  if (action.kind === 'transaction') return amplifiesAnyBranch(action.transaction);
  if (action.kind === 'text') return action.action !== 'put';
  return action.kind === 'get' || endedLease(action) !== undefined;
}

/** The proposer of a step between groups repeats it as long as it reports more work. */
export const postponedResultOf = (entry: Entry): Result =>
  actionOf(entry).kind === 'shard' ? { kind: 'sharded', result: { ...noResult, hasMore: true } } : postponed;

interface EstimatedState {
  readonly versions: VersionedStore;
  readonly administration: Administration;
  readonly version: StateVersion;
}

/** Returns whether the commands of a slot need less than a slice. If so, their work is spent from the budget. No result depends on it. */
export function spendIfShort(
  { versions: store, administration, version }: EstimatedState,
  entries: readonly Entry[],
  budget: SliceBudget,
): boolean {
  if (!version.hasVersionedStore) return true;
  const work = new SliceBudget(budget.limits);
  for (const entry of entries) {
    const action = actionOf(entry);
    if (action.kind === 'count-prefix') return false;
    const lease = endedLease(action);
    if (action.kind === 'transaction') spendOnTransaction(store, action.transaction, work);
    else if (action.kind === 'change-auth') work.spend(authChangeItems(administration.auth), 0);
    else if (lease !== undefined) spendOnLease(store, lease, work);
    // What the check has read before its first pause is remembered.
    if (entry.issuer.user !== '' && action.kind === 'transaction')
      leaseDenial(administration, entry.issuer, action, store, version, work).next();
    if (work.isSpent || (action.kind === 'shard' && mayErase(action.command))) return false;
  }
  budget.add(work);
  return true;
}
