import type {
  FindRenewalsRequest,
  FindRenewalsResponse,
  LeaseReport as ReportMessage,
} from '../../../gen/synod/peer/v1/peer.js';
import { headerFromWire, headerToWire, plausible } from '../../replicated-log/wire.js';
import type { Codec } from '../../rpc/peer-method.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import { reportLimitAges, type LeaseReport, type RenewalAge } from './ages.js';
import { queryLimitLeases, type RenewalQuery } from './pending-renewals.js';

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

function checkedIds(ids: readonly LeaseId[]): readonly LeaseId[] {
  if (ids.length > queryLimitLeases) throw new Error(`a query for renewals names ${ids.length} leases`);
  return ids;
}

export const renewalQueryCodec: Codec<RenewalQuery, FindRenewalsRequest> = {
  write: ({ header, body }) => ({
    header: headerToWire(header),
    leaseIds: [...body.ids],
    forwardTo: [...body.forwardTo],
  }),
  read: ({ header, leaseIds, forwardTo }) => ({
    header: headerFromWire(header),
    body: { ids: checkedIds(leaseIds), forwardTo },
  }),
};

export const foundRenewalsCodec: Codec<readonly LeaseId[], FindRenewalsResponse> = {
  write: ({ header, body }) => ({ header: headerToWire(header), leaseIds: [...body] }),
  read: ({ header, leaseIds }) => ({ header: headerFromWire(header), body: checkedIds(leaseIds) }),
};
