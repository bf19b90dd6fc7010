import {
  Phase,
  Step,
  type Copy,
  type Group,
  type MapChange,
  type ShardCommand,
  type Sharding,
  type ShardMap,
  type ShardResult,
} from '../../../gen/synod/shard/v1/state.js';
import type { Sliced } from '../../runtime/time-slices.js';
import { isClosed, type Administration } from '../administration.js';
import { hasProtection, withoutProtection, withProtectionOf } from '../auth/auth.js';
import { holdsLeases } from '../messages/changeover.js';
import { decodeAdministration } from '../codec/administration-wire.js';
import { untilCompacted } from '../mvcc/history.js';
import { initialCounters, type VersionedStore } from '../mvcc/store.js';
import { hasHeadroom, withoutHeadroom } from '../quotas/headroom.js';
import { revisionOfQuotas } from '../quotas/table.js';
import { awaitsRoot, holdingOf, isLeaving, noKeys, unjoined } from './holdings.js';
import { applyLeaseStep } from './leases.js';
import { firstMap, groupOf, rootGroup } from './map.js';
import { changeMap } from './map-changes.js';
import { withDifference } from './map-differences.js';
import { mapOf, withNextMap } from './map-versions.js';
import { applyMoveStep, type MoveContext } from './move-steps.js';
import { isEmpty, type StoreCounts } from './origin.js';
import { isReclaimed, reclaim, reclaimProblem } from './reclaim.js';

export const noResult: ShardResult = { holding: undefined, group: undefined };

export const notUpgraded =
  'shards require that all replicas are upgraded and run without --hold-state-version';

/** The state that a cluster without shards stands for. */
export const onlyGroup = (root: Group): Sharding => ({
  ...unjoined(root.clusterId),
  group: rootGroup,
  map: firstMap(root),
  holdings: [{ ...noKeys, phase: Phase.SERVING }],
});

/** Rises with every change of the map, the users or the quotas. */
export const copyStamp = ({ sharding, auth, fence, quotas }: Administration): number =>
  mapOf(sharding).version + auth.revision + fence + revisionOfQuotas(quotas);

/** Describes why a cluster cannot become a group. */
export function enrolmentProblem(
  { sharding, auth, isImporting, freeze }: Administration,
  store: StoreCounts,
  rootClusterId: string,
): string | undefined {
  const remedy = 'start its replicas with empty data directories';
  if (sharding !== undefined)
    return sharding.group === 0 &&
      sharding.rootClusterId === rootClusterId &&
      sharding.holdings.every(({ phase }) => phase === Phase.UNSPECIFIED)
      ? undefined
      : `it has already been used as a group; ${remedy}`;
  if (freeze !== undefined) return `it is frozen; ${remedy}`;
  return isImporting || !isEmpty(auth, store) ? `it has keys, leases or users; ${remedy}` : undefined;
}

function enrol(before: Administration, store: VersionedStore, rootClusterId: string): Administration {
  // The keys that the cluster has deleted must not appear in the history of those that it receives.
  if (store.revision > initialCounters.revision) store.compact(store.revision);
  return { ...before, sharding: unjoined(rootClusterId) };
}

function wholeMap(present: ShardMap, { map, basis }: Copy): ShardMap | undefined {
  if (basis === undefined || map === undefined) return map;
  if (present.version >= map.version) return { ...present, version: map.version };
  return present.version === basis ? withDifference(present, map) : undefined;
}

function withCopy(
  before: Administration,
  { store, version }: MoveContext,
  copy: Copy,
  result: ShardResult,
): Administration | string {
  const { sharding } = before;
  const { group, map } = copy;
  if (sharding === undefined || ![0, group].includes(sharding.group)) return `this is not group ${group}`;
  const { auth: copied, fence } = decodeAdministration(copy.administration);
  const auth = version.recordsProtection ? copied : withoutProtection(copied);
  if (hasProtection(auth)) result.isProtected = true;
  const next = { ...before, auth, fence, sharding: { ...sharding, group, map } };
  if (sharding.group !== 0) {
    if (copyStamp(next) > copyStamp(before)) return next;
    // The group can have taken these users before its state version had the mark.
    const addsMark =
      auth.revision === before.auth.revision && hasProtection(auth) !== hasProtection(before.auth);
    return addsMark ? { ...before, auth: withProtectionOf(auth, before.auth) } : before;
  }
  store.advance(copy.revision);
  const holdings = sharding.holdings.map((holding) =>
    holding.phase === Phase.COMPLETE ? { ...holding, phase: Phase.SERVING } : holding,
  );
  return { ...next, sharding: { ...next.sharding, holdings } };
}

/** The quotas have their own revision, because a group can have taken the rest of a copy before its state version had them. */
function withCopiedQuotas(
  before: Administration,
  copy: Copy,
  result: ShardResult,
  knowsHeadroom: boolean,
): Administration {
  const copied = decodeAdministration(copy.administration).quotas;
  const quotas = knowsHeadroom ? copied : withoutHeadroom(copied);
  if (quotas !== undefined) result.hasQuotas = true;
  if (hasHeadroom(quotas?.entries)) result.hasQuotaHeadroom = true;
  const isFirstCopy = before.sharding?.group === 0;
  const lead = revisionOfQuotas(quotas) - revisionOfQuotas(before.quotas);
  const addsHeadroom = hasHeadroom(quotas?.entries) && !hasHeadroom(before.quotas?.entries);
  const isNewer = lead > 0 || (lead === 0 && addsHeadroom);
  return isFirstCopy || isNewer ? { ...before, quotas } : before;
}

/** Records a client's compaction, which the other groups repeat (S3). */
export function withCompaction(before: Administration, revision: number): Administration {
  const { sharding } = before;
  return sharding && revision > (sharding.compacted ?? 0)
    ? { ...before, sharding: { ...sharding, compacted: revision } }
    : before;
}

function withChange(
  before: Administration,
  { store, version }: MoveContext,
  { root, kind, byLoad, lostClusterId }: MapChange,
): Administration | string {
  const { sharding = root && onlyGroup(root) } = before;
  if (sharding?.group !== rootGroup) return 'only group 1 changes the map';
  if (before.isImporting) return 'the cluster is closed until `synod migrate` completes';
  if (before.freeze !== undefined) return 'the cluster is frozen';
  if (holdsLeases(before)) return 'the cluster holds the leases of etcd until `synod migrate --confirm`';
  if (kind?.$case === 'vacate' && !version.hasVacantGroups) return notUpgraded;
  if (
    (kind?.$case === 'replace' || kind?.$case === 'vacate') &&
    version.hasOrigins &&
    lostClusterId !== undefined
  ) {
    // The evidence of a loss holds for one cluster, and not for a successor that a concurrent call has installed (S23).
    const { clusterId = lostClusterId } = groupOf(mapOf(sharding), kind.value.number) ?? {};
    if (clusterId !== lostClusterId && clusterId !== kind.value.clusterId)
      return `another cluster has replaced group ${kind.value.number} meanwhile`;
  }
  const map = changeMap(mapOf(sharding), kind, byLoad);
  if (typeof map === 'string') return map;
  // A new group begins at the revision of group 1, and can reuse the lane of a drained one (S1).
  if (kind?.$case === 'switch') store.advance(kind.value.floor);
  const next = withNextMap(sharding, map);
  return next === undefined ? before : { ...before, sharding: next };
}

/** @param result receives what the proposer needs to know */
function* applied(
  before: Administration,
  context: MoveContext,
  { kind }: ShardCommand,
  result: ShardResult,
): Sliced<Administration | string> {
  const { store } = context;
  switch (kind?.$case) {
    case 'advance':
      store.advance(kind.value);
      return before;
    case 'change':
      return withChange(before, context, kind.value);
    case 'enrol':
      if (before.sharding && awaitsRoot(before.sharding))
        return { ...before, sharding: { ...before.sharding, rootClusterId: kind.value } };
      return enrolmentProblem(before, store, kind.value) ?? enrol(before, store, kind.value);
    case 'copy': {
      const map = wholeMap(mapOf(before.sharding), kind.value);
      if (map === undefined) result.hasMore = true;
      const { hasQuotas, hasQuotaHeadroom } = context.version;
      const next = hasQuotas ? withCopiedQuotas(before, kind.value, result, hasQuotaHeadroom) : before;
      return map ? withCopy(next, context, { ...kind.value, map }, result) : before;
    }
    case 'step': {
      const { move } = kind.value;
      if (before.sharding === undefined || move === undefined) return 'this cluster has no shards';
      const sharding = yield* applyMoveStep(before.sharding, context, move, kind.value);
      result.holding = holdingOf(sharding, move);
      return { ...before, sharding };
    }
    case 'compact':
      if (kind.value > store.revision) return 'the revision is not closed';
      store.raiseHistoryLimit(untilCompacted);
      store.compact(Math.max(kind.value, store.compactRevision));
      return withCompaction(before, kind.value);
    case 'lease': {
      if (before.sharding === undefined) return 'this cluster has no shards';
      const { sharding, ...outcome } = yield* applyLeaseStep(before.sharding, context, kind.value);
      Object.assign(result, outcome);
      return sharding === before.sharding ? before : { ...before, sharding };
    }
    case 'reclaim': {
      const isFree = before.sharding
        ? before.sharding.group === 0 &&
          ['', kind.value.rootClusterId].includes(before.sharding.rootClusterId)
        : !isClosed(before);
      if (!isFree) return 'it is in use; restore the keys to a new cluster';
      // A client can have written since the proposer checked.
      const problem = context.version.hasOrigins ? reclaimProblem(before, store, kind.value) : undefined;
      if (problem !== undefined) return problem;
      const sharding = reclaim(before.sharding, store, kind.value);
      result.hasMore = !isReclaimed(sharding, store);
      return { ...before, sharding };
    }
    case undefined:
      return 'the command is empty';
  }
}

/** Sets what follows for a store from the state of its group: the lane (S1), and the history that moves need (S8). */
export function configureStore(store: VersionedStore, sharding: Sharding | undefined): void {
  // A move copies the changes from the compacted revision on.
  if (sharding !== undefined) compactToHistory(store);
  store.lane = mapOf(sharding).hasLanes ? sharding?.group : undefined;
  store.holdHistory(Math.min(...(sharding?.holdings.filter(isLeaving).map(({ base }) => base) ?? [])));
}

/** The history of a few keys can be long, and a take-over deletes the keys of all leases. */
export const mayErase = ({ kind }: ShardCommand): boolean =>
  kind?.$case === 'step' && [Step.DROP, Step.DISCARD, Step.TAKE_OVER].includes(kind.value.step);

export function* applyShardCommand(
  before: Administration,
  context: MoveContext,
  command: ShardCommand,
): Sliced<{ readonly administration: Administration; readonly result: ShardResult }> {
  const result = { ...noResult };
  const next = yield* applied(before, context, command, result);
  if (typeof next === 'string') return { administration: before, result: { ...noResult, problem: next } };
  configureStore(context.store, next.sharding);
  return { administration: next, result };
}

/** Raises `compactRevision` to the start of the history, if `dropLargeCompactedRevision` has left it below. */
function compactToHistory(store: VersionedStore): void {
  if (store.historyRevision <= store.compactRevision) return;
  store.advance(store.historyRevision);
  store.compact(store.historyRevision);
}
