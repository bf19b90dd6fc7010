import { Phase, type Holding, type Reclaim, type Sharding } from '../../../gen/synod/shard/v1/state.js';
import { atOnce } from '../../runtime/time-slices.js';
import type { Administration } from '../administration.js';
import { expireLease } from '../mvcc/operation.js';
import type { VersionedStore } from '../mvcc/store.js';
import { awaitsRoot, noKeys, unjoined } from './holdings.js';
import { cursorAt, deleteSome, revisionMargin } from './move-steps.js';
import { isEmpty, isUntouched, type StoreCounts } from './origin.js';
import { haveSameKeys, partsIn, quotedKey, updated } from '../mvcc/spans.js';

/** Part of the state version. */
const leasesPerStep = 256;

const isForeign = ({ phase }: Holding): boolean => phase === Phase.DISCARDING;

export const isReclaimed = ({ holdings }: Sharding, { leases }: VersionedStore): boolean =>
  leases.size === 0 && !holdings.some(isForeign);

export const unknownOrigin = 'the origin of its data is not recorded';

/** Describes why a cluster must not give up data to take the place of a group (S22). Part of the state version. */
export function reclaimProblem(
  administration: Administration,
  store: StoreCounts,
  { rootClusterId, spans, group, acceptsUnknownOrigin }: Reclaim,
): string | undefined {
  const { sharding, origin, auth, isImporting } = administration;
  const remedy = 'restore a backup of this cluster, or a salvaged file of the lost group, to a new cluster';
  if ((sharding !== undefined && !awaitsRoot(sharding)) || isImporting) {
    // An earlier step has checked the origin, but possibly for another group.
    const kept = sharding?.holdings.filter(({ phase }) => phase === Phase.COMPLETE) ?? [];
    const continues =
      sharding?.group === 0 && sharding.rootClusterId === rootClusterId && haveSameKeys(kept, spans);
    return continues ? undefined : `it is in use; ${remedy}`;
  }
  if (origin === undefined) {
    if (!isEmpty(auth, store)) return `it has data that no restore of this release has put there; ${remedy}`;
  } else {
    if (origin.clusterId !== '' && origin.clusterId !== rootClusterId)
      return `its data comes from cluster ${origin.clusterId}, and this is cluster ${rootClusterId}; ${remedy}`;
    if (origin.group !== undefined && group !== undefined && origin.group !== group)
      return `its data comes from group ${origin.group}; ${remedy}`;
    const [lacked] = spans.flatMap((span) =>
      partsIn(sharding?.holdings ?? [], span).flatMap(({ start, phase }) =>
        phase === Phase.COMPLETE ? [] : start > span.start ? start : span.start,
      ),
    );
    if (lacked !== undefined)
      return `it lacks the keys from ${quotedKey(lacked)}, which have moved since the backup; restore the backup without --group`;
    if (!isUntouched(origin, administration, store))
      return `it has been written to since its restore; ${remedy}`;
  }
  return origin?.clusterId === rootClusterId || acceptsUnknownOrigin === true ? undefined : unknownOrigin;
}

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
  const sharding = before === undefined || awaitsRoot(before) ? opening(command) : before;
  let count = 0;
  for (const { id, renewal } of store.leases.view().entries()) {
    if ((count += 1) > leasesPerStep) break;
    atOnce(expireLease(store, id, renewal));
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
