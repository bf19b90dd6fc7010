import { Report, type Load } from '../../../gen/synod/group/v1/group.js';
import type { BalanceResponse } from '../../../gen/synod/shard/v1/shard.js';
import type { Assignment, MapChange, Plan } from '../../../gen/synod/shard/v1/state.js';
import { shardsRefused } from '../../replica/shards/local-group.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { spreads } from '../../state/shards/map-changes.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { groupOf, rootGroup } from '../../state/shards/map.js';
import { Planner } from '../../state/shards/planner.js';
import { GroupUnavailable } from '../call/errors.js';
import { isOutage } from './group-stream.js';
import type { GroupQueries } from './queries.js';

/** The map is still unchanged when a request asks for the loads, so their loss leaves no outcome in doubt. */
function asNotExecuted(error: unknown): never {
  throw isOutage(error) ? new GroupUnavailable('the leader of group 1 is unavailable') : error;
}

/** Only the leader of group 1 knows the loads. @throws CallError */
async function survey(queries: GroupQueries): Promise<Report & { readonly planner: Planner }> {
  const { local } = queries;
  const report = Report.decode(
    local.sharding
      ? await queries.ask(rootGroup, { $case: 'balance', value: true }).catch(asNotExecuted)
      : new Uint8Array(),
  );
  const loads = new Map(report.loads.map((load) => [load.start, load]));
  const loadOf = ({ start, end }: Assignment): Load | undefined =>
    loads.get(start)?.end === end ? loads.get(start) : undefined;
  return {
    ...report,
    planner: new Planner(mapOf(local.sharding), {
      loadOf,
      quotas: new Map(report.quotas.map((use) => [use.group, use])),
      silent: new Set(report.silentGroups),
    }),
  };
}

/**
 * Spreading by count would undo the work of the balancer. Returns undefined if that has none.
 * @throws CallError, also if a drain cannot fit
 */
export async function planByLoad(
  queries: GroupQueries,
  change: MapChange['kind'],
): Promise<Plan | undefined> {
  const map = mapOf(queries.local.sharding);
  const leaving = change?.$case === 'leave' ? change.value.numbers : [];
  if (!spreads(change) || (map.isManual && leaving.length === 0)) return undefined;
  const { planner } = await survey(queries);
  // During a drain, the keys that are being copied count in two groups.
  const isNew = leaving.every((number) => groupOf(map, number)?.isDraining === false);
  const problem = isNew ? planner.drainProblem(leaving) : undefined;
  if (problem !== undefined) throw shardsRefused(`group ${leaving.join(', ')} cannot be drained: ${problem}`);
  const isAtWork = planner.hasLoad || map.shards.some(({ isAutomatic }) => isAutomatic);
  return isAtWork && !map.isManual ? planner.drain(leaving) : undefined;
}

/** @throws CallError */
export async function describeBalance(queries: GroupQueries): Promise<BalanceResponse> {
  const { planner, loads, silentGroups, isUneven = false } = await survey(queries);
  const { splits, merges, moves } = planner.plan(isUneven);
  const hot = new Set(planner.hot.map(({ start }) => start));
  return {
    isOn: !mapOf(queries.local.sharding).isManual,
    loads: loads.map(({ start, keys, bytes, requestsPerSecond = 0, copiedBytes = 0 }) => ({
      start: fromBinaryString(start),
      keys,
      bytes,
      requestsPerSecond,
      copiedBytes,
      isHot: hot.has(start),
    })),
    silentGroups,
    splits: splits.map(fromBinaryString),
    merges: merges.map(fromBinaryString),
    moves: moves.map(({ start, group }) => ({ start: fromBinaryString(start), target: group })),
  };
}
