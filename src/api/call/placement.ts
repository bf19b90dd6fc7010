import type { Place, Sharding } from '../../../gen/synod/shard/v1/state.js';
import { CallError, type CallReason } from '../../rpc/call-error.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import { highest, isReadable, ownerOf, placesOf } from '../../state/shards/holdings.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { rootGroup } from '../../state/shards/map.js';
import { partsIn, prefixSpan, quotedKey, spanOf, type Span } from '../../state/mvcc/spans.js';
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

/** A request was not executed, because its keys are in these places. */
export class Elsewhere extends CallError {
  constructor(readonly places: Place[]) {
    super({
      code: 'FAILED_PRECONDITION',
      reason: 'NOT_HERE',
      message: 'synod: not executed; the keys are moving',
    });
  }
}

/** Applies wherever the keys are now, so that no move breaks a program. @throws CallError */
export function checkOneUnit(sharding: Sharding | undefined, ranges: readonly KeyRange[]): void {
  const other = sharding && keyOfOtherUnit(mapOf(sharding).rules, ranges.map(spanOf));
  if (other !== undefined)
    throw refusal(
      'SEVERAL_UNITS',
      `${quotedKey(ranges[0]?.key ?? '')} and ${quotedKey(other)} are in different units; see synod shard rules`,
    );
}

/** The refusal of ranges that this group does not serve. */
export function refusalFor(sharding: Sharding, ranges: readonly KeyRange[], isRead: boolean): CallError {
  const first = notHereFor(sharding, ranges[0]?.key, isRead);
  const places = isRead ? ranges.flatMap((range) => placesOf(sharding, spanOf(range))) : [];
  return places.some(({ group }) => group !== first.owner) ? new Elsewhere(places) : first;
}

/** Returns the oldest revision that has moved with the keys. @throws Elsewhere unless this group serves all of them */
export function checkServed(sharding: Sharding | undefined, span: Span, serves = isReadable): number {
  if (sharding === undefined) return 0;
  const holdings = partsIn(sharding.holdings, span);
  if (!holdings.every(serves)) throw new Elsewhere(placesOf(sharding, span));
  return highest(holdings, 'oldest');
}

/** Kubernetes reads a key to learn how recent its cache of the keys below it must be, so the revision covers those too (S18). */
export const spanBelow = (key: string): Span => prefixSpan(key.endsWith('/') ? key : `${key}/`);

/** A request was not executed, because its session is in the group with this cluster id. Only that group may decide about it (S11). */
export class SessionElsewhere extends CallError {
  constructor(readonly group: string) {
    super({
      code: 'NOT_FOUND',
      reason: 'WRONG_CLUSTER',
      message: 'synod: the group of the session is not in this cluster',
    });
  }
}
