import type { Lease } from '../../state/mvcc/leases.js';
import type { Random } from '../../runtime/random.js';
import type { Uptime } from './clock.js';

/** The renewal with this number is at least this old, and so are all earlier ones. One age thus covers any number of leases. */
export interface RenewalAge {
  readonly renewal: number;
  readonly ageMs: number;
}

/** What a replica reports to its peers about its leases. */
export interface LeaseReport {
  /** From the oldest renewal to the newest. */
  readonly ages: readonly RenewalAge[];
  readonly uptime: Uptime | undefined;
}

/** The last renewal of a lease, and its time on the lease clock. */
export interface RenewalTime {
  readonly lease: Lease;
  readonly renewedMs: number;
}

/** Keeps a report below 64 KiB. */
export const reportLimitAges = 4096;
/** Renewals within this time share one age. */
export const agePrecisionMs = 250;

/**
 * Selects the renewals to report: the last one of each `agePrecisionMs`. Of too many it selects every nth, from a random one on.
 * Each report then covers all leases roughly, and later ones fill in the rest.
 * @param times in the order of the renewals
 */
export function selectRenewals(times: Iterable<RenewalTime>, random: Random): RenewalTime[] {
  const groups: { lease: Lease; renewedMs: number }[] = [];
  let firstMs = -Infinity;
  for (const { lease, renewedMs } of times) {
    const group = groups.at(-1);
    if (group === undefined || renewedMs - firstMs > agePrecisionMs) {
      firstMs = renewedMs;
      groups.push({ lease, renewedMs });
    } else {
      group.lease = lease;
      group.renewedMs = Math.max(group.renewedMs, renewedMs);
    }
  }
  if (groups.length <= reportLimitAges) return groups;
  const step = Math.ceil(groups.length / (reportLimitAges - 1));
  const offset = random.below(step);
  return groups.filter((_, index) => index % step === offset || index === groups.length - 1);
}
