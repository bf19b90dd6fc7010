import type { Sharding } from '../../../gen/synod/shard/v1/state.js';
import { CallError, type CallReason } from '../../rpc/call-error.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import type { SessionOperation } from '../../state/operation.js';
import {
  highest,
  holdingsIn,
  isLeaving,
  isReadable,
  isWritable,
  ownerOf,
} from '../../state/shards/holdings.js';
import { rootGroup } from '../../state/shards/map.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { footprintOf } from '../../state/shards/ownership.js';
import { partsIn, quotedKey, spanOf } from '../../state/shards/spans.js';
import { keyOfOtherUnit } from '../../state/shards/units.js';

/** A request was not executed, because this group does not serve it now. The owner is this group itself while the keys are frozen. */
export class NotHere extends CallError {
  constructor(
    readonly owner: number,
    readonly isRead = false,
    message = `synod: not executed; send this request to group ${owner}`,
  ) {
    super({ code: 'FAILED_PRECONDITION', reason: 'NOT_HERE', message });
  }
}

export const notHereFor = (
  sharding: Sharding | undefined,
  key: string | undefined,
  isRead = false,
): NotHere =>
  new NotHere(sharding === undefined || key === undefined ? rootGroup : ownerOf(sharding, key), isRead);

const refusal = (reason: CallReason, text: string): CallError =>
  new CallError({ code: 'FAILED_PRECONDITION', reason, message: `synod: ${text}` });

export const notAcrossGroups = (text: string): CallError => refusal('SEVERAL_GROUPS', text);

/** Applies wherever the keys are now, so that no move breaks a program. @throws CallError */
export function checkOneUnit(sharding: Sharding | undefined, ranges: readonly KeyRange[]): void {
  const other = sharding && keyOfOtherUnit(mapOf(sharding).rules, ranges.map(spanOf));
  if (other !== undefined)
    throw refusal(
      'SEVERAL_UNITS',
      `${quotedKey(ranges[0]?.key ?? '')} and ${quotedKey(other)} are in different units; see synod shard rules`,
    );
}

function elsewhere(sharding: Sharding, ranges: readonly KeyRange[], isRead: boolean): CallError {
  const first = notHereFor(sharding, ranges[0]?.key, isRead);
  for (const span of ranges.map(spanOf)) {
    const parts = [...partsIn(sharding.holdings, span), ...partsIn(mapOf(sharding).shards, span)];
    if (parts.some(({ start }) => ownerOf(sharding, start > span.start ? start : span.start) !== first.owner))
      return notAcrossGroups('the keys are in several groups; use a range within one, see synod shard list');
  }
  return first;
}

/** Returns the oldest revision that has moved with the keys. @throws CallError unless this group serves all of them */
export function checkReadable(sharding: Sharding | undefined, ranges: readonly KeyRange[]): number {
  if (sharding === undefined) return 0;
  const holdings = holdingsIn(sharding, ranges);
  if (!holdings.every(isReadable)) throw elsewhere(sharding, ranges, true);
  return highest(holdings, 'oldest');
}

/** Saves the log entry of a write that would be rejected there. @throws CallError */
export function checkWritable(
  sharding: Sharding,
  operation: SessionOperation,
  reveals: readonly KeyRange[],
): void {
  if (operation.kind !== 'transaction') {
    if (operation.kind !== 'compact' && sharding.group !== rootGroup) throw new NotHere(rootGroup);
    return;
  }
  const { ranges, hasLease } = footprintOf(operation.transaction);
  checkOneUnit(sharding, [...ranges, ...reveals]);
  const holdings = holdingsIn(sharding, ranges);
  if (
    hasLease &&
    (holdings.some(isLeaving) || ranges.some(({ key }) => ownerOf(sharding, key) !== rootGroup))
  )
    throw notAcrossGroups('only keys in group 1 can have leases; pin them there with synod shard move');
  if (!holdings.every(isWritable)) throw elsewhere(sharding, ranges, false);
}

/** Describes why this group cannot send the changes of a range from a revision on. */
export function watchProblem(
  sharding: Sharding | undefined,
  range: KeyRange,
  fromRevision: number,
): string | undefined {
  if (sharding === undefined) return undefined;
  const holdings = holdingsIn(sharding, [range]);
  if (!holdings.every(isReadable)) {
    const error = elsewhere(sharding, [range], true);
    return error instanceof NotHere
      ? `synod: the keys are in group ${error.owner}; watch them at one of its replicas, see synod group list`
      : error.message;
  }
  return fromRevision > highest(holdings, 'activatedAt')
    ? undefined
    : 'synod: the keys have moved since this revision; list them, and watch again';
}
