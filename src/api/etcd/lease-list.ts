/** Sorts and encodes the list of all leases in steps, because there can be millions. */

import sortedBTree from 'sorted-btree';
import { LeaseLeasesResponse } from '../../../gen/etcdserverpb/rpc.js';
import type { Sliced } from '../../runtime/time-slices.js';
import { compareKeys } from '../../state/mvcc/key-range.js';
import type { Lease } from '../../state/mvcc/leases.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { EncodedReply } from './range-encoding.js';

/** The greatest length of one lease in the response. */
export const listedLeaseBytes = 13;

const leasesPerPart = 2048;

interface Listed {
  readonly lease: Lease;
  remainingMs: number;
}

const compareExpiry = (one: Listed, other: Listed): number =>
  one.remainingMs - other.remainingMs ||
  one.lease.renewal - other.lease.renewal ||
  compareKeys(one.lease.id, other.lease.id);

/** The list begins with the lease that expires first, as in etcd. */
export function* encodeLeaseList(
  header: LeaseLeasesResponse['header'],
  leases: Iterable<Lease>,
  remainingMsOf: (id: LeaseId) => number,
): Sliced<EncodedReply> {
  const listed: Listed[] = [];
  for (const lease of leases) {
    listed.push({ lease, remainingMs: 0 });
    yield;
  }
  // The times are comparable only if they are read in one turn.
  for (const entry of listed) entry.remainingMs = remainingMsOf(entry.lease.id);
  const sorted = new sortedBTree.default<Listed, undefined>(undefined, compareExpiry);
  for (const entry of listed) {
    sorted.set(entry, undefined);
    yield;
  }
  const parts = [LeaseLeasesResponse.encode({ header, leases: [] }).finish()];
  const part: { ID: bigint }[] = [];
  const endPart = (): void => {
    parts.push(LeaseLeasesResponse.encode({ header: undefined, leases: part.splice(0) }).finish());
  };
  for (const { lease } of sorted.keys()) {
    part.push({ ID: BigInt(lease.id) });
    if (part.length === leasesPerPart) endPart();
    yield;
  }
  if (part.length > 0) endPart();
  return { length: parts.reduce((sum, { length }) => sum + length, 0), parts };
}
