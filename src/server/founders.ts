// A new or restored cluster of three needs all its members once (R11), where etcd needs two. Operators do not expect that.

import { realClock } from '../nodejs/clock.js';
import type { Replica } from '../replica/replica.js';
import { majorityOf } from '../replicated-log/ids.js';
import type { Logger } from '../runtime/logger.js';

const firstWarningMs = 3000;
const warningIntervalMs = 30_000;

/** What to do about the initial members; undefined if there is only one. */
export function foundersAdvice(count: number): string | undefined {
  if (count < 2) return undefined;
  const needed = 1 + majorityOf(count - 1);
  return (
    `a new or restored cluster serves only after ${needed === count ? 'all' : `${needed} of its`} ${count} members have started once. ` +
    'If too few machines are available, create or restore it again with only those in the member list, and add the others later'
  );
}

/** Repeats the advice while the replica waits for other initial members. Ends when it serves. */
export async function warnOfMissingFounders(
  replica: Pick<Replica, 'awaitsFounders' | 'serving' | 'registry'>,
  logger: Logger,
  closing: AbortSignal,
): Promise<void> {
  const { registry } = replica;
  const advice = foundersAdvice(registry.members.length);
  if (advice === undefined) return;
  await realClock.sleep(firstWarningMs, closing);
  while (!closing.aborted && !replica.serving) {
    const missing = registry.members.filter((member) => !registry.reachedMembers.includes(member));
    const isWaiting = replica.awaitsFounders;
    if (isWaiting)
      logger.warn('founders-missing', advice, { missing: missing.map(({ address }) => address).join() });
    await realClock.sleep(isWaiting ? warningIntervalMs : firstWarningMs, closing);
  }
}
