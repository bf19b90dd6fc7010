import type { Sharding } from '../../../gen/synod/shard/v1/state.js';
import { oneKey, type KeyRange } from '../mvcc/key-range.js';
import type { Transaction } from '../mvcc/transaction.js';
import type { LeaseId } from '../mvcc/version.js';
import type { SessionOperation, WriteResult } from '../operation.js';
import { highest, holdingsIn, isReadable, isWritable } from './holdings.js';
import { rootGroup } from './map.js';
import { partAt } from './search.js';

/** The detail is recorded in sessions and covered by the digest. */
export const notHere: WriteResult = {
  kind: 'refused',
  refusal: 'not-here',
  detail: 'this group does not serve the key',
};

/** What a transaction uses in any of its branches. */
export interface Footprint {
  readonly ranges: KeyRange[];
  readonly leased: { readonly id: LeaseId; readonly key: string }[];
  oldestRevision: number;
  newestRevision: number;
}

export function footprintOf(
  { compares, success, failure }: Transaction,
  found: Footprint = { ranges: [], leased: [], oldestRevision: Infinity, newestRevision: 0 },
): Footprint {
  for (const { range } of compares) found.ranges.push(range);
  for (const operation of [...success, ...failure]) {
    if (operation.kind === 'transaction') footprintOf(operation.transaction, found);
    else found.ranges.push(operation.kind === 'put' ? oneKey(operation.key) : operation.range);
    if (operation.kind === 'put' && operation.lease !== undefined)
      found.leased.push({ id: operation.lease, key: operation.key });
    if (operation.kind !== 'read' || operation.revision === undefined) continue;
    found.oldestRevision = Math.min(found.oldestRevision, operation.revision);
    found.newestRevision = Math.max(found.newestRevision, operation.revision);
  }
  return found;
}

export const servesKey = (sharding: Sharding, key: string): boolean =>
  isReadable(partAt(sharding.holdings, key));

export const acceptsKey = (sharding: Sharding, key: string): boolean =>
  isWritable(partAt(sharding.holdings, key));

export const servesTransaction = (sharding: Sharding, transaction: Transaction): boolean =>
  holdingsIn(sharding, footprintOf(transaction).ranges).every(isReadable);

/** Whether a group has all keys that a range had at a revision. */
export function hasRangeAt(sharding: Sharding | undefined, range: KeyRange, revision: number): boolean {
  const holdings = sharding ? holdingsIn(sharding, [range]) : [];
  return holdings.every((holding) => isReadable(holding) && holding.oldest <= revision);
}

/** Whether a group may run an operation now (S4). */
export function acceptsOperation(sharding: Sharding, operation: SessionOperation): boolean {
  if (operation.kind !== 'transaction') return sharding.group === rootGroup;
  return holdingsIn(sharding, footprintOf(operation.transaction).ranges).every(isWritable);
}

/** Whether a transaction reads history that was compacted before its keys came to this group (S8). */
export function readsLostHistory(sharding: Sharding | undefined, transaction: Transaction): boolean {
  if (sharding === undefined) return false;
  const { ranges, oldestRevision } = footprintOf(transaction);
  return oldestRevision < highest(holdingsIn(sharding, ranges), 'oldest');
}
