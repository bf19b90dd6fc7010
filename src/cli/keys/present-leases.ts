import type { CallLimits } from '../../client/calls/retry-loop.js';
import type { Clerk } from '../../client/clerk.js';
import { ClerkError } from '../../client/errors.js';
import type { Step } from '../../client/store/requests.js';

/**
 * Adds to each put the lease that its key has, because a put in a transaction would make the key permanent.
 * @throws ClerkError
 */
export async function withPresentLeases(
  steps: readonly Step[],
  clerk: Clerk,
  limits: CallLimits,
): Promise<readonly Step[]> {
  const puts = steps.filter((step) => 'put' in step);
  if (puts.length === 0) return steps;
  const gets = puts.map(({ put, binaryKey }) => ({ get: put, ...(binaryKey && { binaryKey }) }));
  try {
    const { results } = await clerk.transaction({ then: gets }, limits);
    const found = new Map<Step, (typeof results)[number]>(puts.map((put, index) => [put, results[index]]));
    return steps.map((step) => {
      const entries = found.get(step);
      const leaseId = typeof entries === 'object' ? entries[0]?.leaseId : undefined;
      return leaseId === undefined ? step : { ...step, leaseId };
    });
  } catch (error) {
    // A user who may only write cannot learn of a lease.
    if (error instanceof ClerkError && error.reason === 'ACCESS_DENIED') return steps;
    throw error;
  }
}
