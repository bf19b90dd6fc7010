/** Sorts and encodes the list of all leases in steps, because there can be millions. */

import sortedBTree from 'sorted-btree';
import { LeaseLeasesResponse } from '../../../gen/etcdserverpb/rpc.js';
import type { Sliced } from '../../runtime/time-slices.js';
import type { Lease } from '../../state/mvcc/leases.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { EncodedReply } from './range-encoding.js';

/** The greatest length of one lease in the response. */
export const listedLeaseBytes = 13;

const leasesPerPart = 2048;

/** The list begins with the lease that expires first, as in etcd. */
export function* encodeLeaseList(
  header: LeaseLeasesResponse['header'],
  leases: Iterable<Lease>,
  remainingMsOf: (id: LeaseId) => number,
): Sliced<EncodedReply> {
  const listed: Lease[] = [];
  for (const lease of leases) {
    listed.push(lease);
    yield;
  }
  // The times are comparable only if they are read in one turn.
  const timesMs = Float64Array.from(listed, ({ id }) => remainingMsOf(id));
  const renewalAt = (index: number): number => listed[index]?.renewal ?? 0;
  const compareExpiry = (one: number, other: number): number =>
    (timesMs[one] ?? 0) - (timesMs[other] ?? 0) || renewalAt(one) - renewalAt(other) || one - other;
  const sorted = new sortedBTree.default<number, LeaseId>(undefined, compareExpiry);
  for (const [index, { id }] of listed.entries()) {
    sorted.set(index, id);
    yield;
  }
  const parts = [LeaseLeasesResponse.encode({ header, leases: [] }).finish()];
  const part: { ID: bigint }[] = [];
  const endPart = (): void => {
    parts.push(LeaseLeasesResponse.encode({ header: undefined, leases: part.splice(0) }).finish());
  };
  for (const id of sorted.values()) {
    part.push({ ID: BigInt(id) });
    if (part.length === leasesPerPart) endPart();
    yield;
  }
  if (part.length > 0) endPart();
  return { length: parts.reduce((sum, { length }) => sum + length, 0), parts };
}
