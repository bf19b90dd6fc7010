import type { Clerk } from '../../client/clerk.js';
import { ClerkError } from '../../client/errors.js';
import type { CallLimits } from '../../client/retry-loop.js';
import type { UndoStep } from './undo-plan.js';

export type Outcome = UndoStep['action'] | 'lease-ended';

export const hasReason = (error: unknown, reason: ClerkError['reason']): boolean =>
  error instanceof ClerkError && error.reason === reason;

/** Writes a key unless it has changed since it was listed. Without `writes`, it only returns the probable outcome. */
export async function perform(
  clerk: Clerk,
  { key: binaryKey, action, target, revision }: UndoStep,
  writes: boolean,
  limits: CallLimits,
): Promise<Outcome> {
  if (action === 'changed' || action === 'new') return action;
  const [key, leaseId] = [binaryKey.toString(), target?.leaseId];
  try {
    if (!writes) {
      if (leaseId !== undefined) await clerk.leases.find(leaseId, limits);
      return action;
    }
    const step = target
      ? { put: key, binaryKey, value: target.value, ...(leaseId && { leaseId }) }
      : { delete: key, binaryKey };
    const { succeeded } = await clerk.transaction(
      { if: [{ key, binaryKey, revision }], then: [step] },
      limits,
    );
    return succeeded ? action : 'changed';
  } catch (error) {
    if (hasReason(error, 'LEASE_NOT_FOUND')) return 'lease-ended';
    throw error;
  }
}
