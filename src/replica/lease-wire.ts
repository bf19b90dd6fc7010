import type { LeaseReport as ReportMessage } from '../../gen/synod/peer/v1/peer.js';
import { plausible } from '../replicated-log/wire.js';
import { reportLimitAges, type LeaseReport, type RenewalAge } from './lease-ages.js';

export const leaseReportToWire = ({ ages, uptime }: LeaseReport): ReportMessage => ({
  renewals: ages.map(({ renewal }) => renewal),
  agesMs: ages.map(({ ageMs }) => ageMs),
  uptime,
});

/** @throws Error unless a replica can have sent the report */
export function leaseReportFromWire({ renewals, agesMs, uptime }: ReportMessage): LeaseReport {
  if (renewals.length > reportLimitAges || renewals.length !== agesMs.length)
    throw new Error(`a lease report has ${renewals.length} renewals and ${agesMs.length} ages`);
  const ages: RenewalAge[] = [];
  for (const [index, renewal] of renewals.entries()) {
    const ageMs = plausible('lease age', agesMs[index] ?? 0);
    const before = ages.at(-1);
    if (before !== undefined && (renewal <= before.renewal || ageMs > before.ageMs))
      throw new Error(`renewal ${renewal} of a lease report is out of order`);
    ages.push({ renewal, ageMs });
  }
  if (uptime !== undefined) plausible('uptime', uptime.lengthMs);
  return { ages, uptime };
}
