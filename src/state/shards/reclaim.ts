import { Phase, type Holding, type Reclaim, type Sharding } from '../../../gen/synod/shard/v1/state.js';
import { expireLease } from '../mvcc/operation.js';
import type { VersionedStore } from '../mvcc/store.js';
import { noKeys, unjoined } from './holdings.js';
import { cursorAt, deleteSome } from './move-steps.js';
import { updated } from './spans.js';

/** Part of the state version. The lost group can have written above the last revision that it reported. */
const revisionMargin = 2 ** 36;
const leasesPerStep = 256;

const isForeign = ({ phase }: Holding): boolean => phase === Phase.DISCARDING;

export const isReclaimed = ({ holdings }: Sharding, { leases }: VersionedStore): boolean =>
  leases.size === 0 && !holdings.some(isForeign);

function opening({ rootClusterId, spans, lastMove }: Reclaim): Sharding {
  let holdings: Holding[] = [{ ...noKeys, phase: Phase.DISCARDING, move: lastMove }];
  for (const span of spans) holdings = updated(holdings, span, () => ({ phase: Phase.COMPLETE }));
  return { ...unjoined(rootClusterId), holdings };
}

/**
 * Deletes the next keys that a returning group must not have: those of other groups, and those with leases, which can have ended since
 * they were saved. The first copy of the map activates the rest.
 */
export function reclaim(before: Sharding | undefined, store: VersionedStore, command: Reclaim): Sharding {
  const sharding = before ?? opening(command);
  let count = 0;
  for (const { id, renewal } of store.leases.view().entries()) {
    if ((count += 1) > leasesPerStep) break;
    expireLease(store, id, renewal);
  }
  const foreign = sharding.holdings.find(isForeign);
  const change =
    foreign &&
    (deleteSome(store, foreign, foreign.cursor ?? cursorAt(foreign.start)) ?? { phase: Phase.UNSPECIFIED });
  store.bump(Math.max(1, command.revision + revisionMargin - store.revision));
  return {
    ...sharding,
    holdings: sharding.holdings.map((holding) => (holding === foreign ? { ...holding, ...change } : holding)),
  };
}
