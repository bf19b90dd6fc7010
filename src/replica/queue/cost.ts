import { SliceBudget } from '../../runtime/time-slices.js';
import { authChangeItems } from '../../state/auth/auth.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { spendOnLease, spendOnTransaction } from '../../state/mvcc/work.js';
import type { SessionOperation } from '../../state/operation.js';

/** Cost is measured in bytes. A key takes about as long as this many. */
export const keyCost = 1024;

/** Stands for a page. A longer list also takes a turn among the lists. */
export const rangeCost = 16 * keyCost;

/** The estimate reads the store, so it stops at a cost that fills a usual window. */
const estimateLimits = { items: 512, bytes: 4 * 2 ** 20, pauseMs: 0 };

export type CostedState = Pick<KeyValueStateMachine, 'versions' | 'administration'>;

/** Estimates the cost of a command of this length, with the keys and values that its operation would touch now. */
export function costOfWrite(
  bytes: number,
  operation: SessionOperation | undefined,
  state: CostedState | undefined,
): number {
  if (operation === undefined || state === undefined) return keyCost + bytes;
  const store = state.versions;
  const work = new SliceBudget(estimateLimits);
  if (operation.kind === 'transaction') spendOnTransaction(store, operation.transaction, work);
  else if (operation.kind === 'revoke-lease') spendOnLease(store, operation.id, work);
  else if (operation.kind === 'change-auth') work.spend(authChangeItems(state.administration.auth), 0);
  return Math.ceil(Math.max(1, work.items)) * keyCost + Math.max(bytes, work.bytes);
}
