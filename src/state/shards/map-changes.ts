import type {
  Assignment,
  Group,
  MapChange,
  MapChange_Pin as Pin,
  MapChange_Progress as Progress,
  Plan,
  ShardMap,
  UnitRule,
} from '../../../gen/synod/shard/v1/state.js';
import { countBefore } from '../../runtime/binary-search.js';
import { compareKeys } from '../mvcc/key-range.js';
import { laneCount } from '../mvcc/lanes.js';
import { groupOf, isVacant, movesOf, rootGroup, spread, withMoves } from './map.js';
import { withBorders, withPlan } from './map-plans.js';
import { overlaps, partsIn, prefixSpan, quotedKey, updated, type Span } from '../mvcc/spans.js';
import { isBetweenUnits, ruleOf, unitOf } from './units.js';

/** Part of the state version. */
export const mapLimits = { groups: laneCount, rules: 256, shards: 8192 } as const;

export const cancelledByOperator = 'cancelled by an operator';

/** The next map, or why there is none. */
type Changed = ShardMap | string;

const unknownGroup = (number: number): string => `there is no group ${number}; see \`synod group list\``;

const uncovered = (key: string): string =>
  `no rule covers ${quotedKey(key)}, so it stays in group 1; define its units with \`synod shard allow\``;

function join(map: ShardMap, joining: readonly Group[]): Changed {
  let { groups } = map;
  for (const group of joining) {
    const known = groups.find(({ clusterId }) => clusterId === group.clusterId);
    const gap = groups.findIndex(({ number }, index) => number !== index + 1);
    const index = gap < 0 ? groups.length : gap;
    groups = known
      ? groups.with(groups.indexOf(known), { ...group, number: known.number, isDraining: false })
      : groups.toSpliced(index, 0, { ...group, number: index + 1, isDraining: false });
  }
  return { ...map, groups, hasLanes: map.hasLanes || groups.length > 1 };
}

function leave(map: ShardMap, numbers: readonly number[]): Changed {
  const unknown = numbers.find((number) => groupOf(map, number) === undefined);
  if (unknown !== undefined) return unknownGroup(unknown);
  const groups = map.groups.map((group) =>
    numbers.includes(group.number) ? { ...group, isDraining: true } : group,
  );
  if (groups.every(({ isDraining }) => isDraining))
    return 'no group would be left for the keys; add one with `synod group add` first';
  if (numbers.includes(rootGroup) && ruleOf(map.rules, '') === undefined)
    return 'group 1 keeps the keys that no rule covers; cover all keys with `synod shard allow ""` first';
  const shards = map.shards.map((shard) =>
    numbers.includes(shard.target) ? { ...shard, isPinned: false, problem: '' } : shard,
  );
  return { ...map, groups, shards };
}

function remove(map: ShardMap, number: number): Changed {
  const removed = groupOf(map, number);
  if (removed === undefined) return unknownGroup(number);
  if (number === rootGroup) return 'group 1 holds the map, so it can be drained but not removed';
  const isInUse =
    map.shards.some(({ group, target }) => group === number || target === number) ||
    movesOf(map, number).length > 0;
  if (isInUse || !removed.isDraining)
    return `group ${number} is not drained; run \`synod group drain ${number}\` first`;
  return { ...map, groups: map.groups.filter((group) => group !== removed) };
}

/** Describes why no other cluster can take the place of a group. */
export function replacementProblem(map: ShardMap, number: number): string | undefined {
  if (groupOf(map, number) === undefined) return unknownGroup(number);
  if (number === rootGroup)
    return 'group 1 holds the map, so it cannot be replaced; restore a backup of the cluster';
  return movesOf(map, number).length > 0
    ? `group ${number} has an unfinished move, so its keys are not known; restore a backup of the cluster`
    : undefined;
}

const replace = (map: ShardMap, next: Group): Changed =>
  replacementProblem(map, next.number) ?? {
    ...map,
    groups: map.groups.map((group) =>
      group.number === next.number ? { ...next, isDraining: group.isDraining } : group,
    ),
  };

/** No group is left to end a move between two lost ones, so the map keeps its present owner. */
function vacate(map: ShardMap, place: Group): Changed {
  const next = replace({ ...map, moves: [] }, place);
  if (typeof next === 'string') return next;
  const isLost = (number: number): boolean => isVacant(groupOf(next, number));
  return { ...next, moves: map.moves.filter(({ source, target }) => !isLost(source) || !isLost(target)) };
}

const announce = (map: ShardMap, { clusterId, peerAddresses, clientAddresses }: Group): Changed => ({
  ...map,
  groups: map.groups.map((group) =>
    group.clusterId === clusterId ? { ...group, peerAddresses, clientAddresses } : group,
  ),
});

function allow(map: ShardMap, rule: UnitRule): Changed {
  const rules = [...map.rules.filter(({ prefix }) => prefix !== rule.prefix), rule].sort((one, other) =>
    compareKeys(one.prefix, other.prefix),
  );
  const { start, end } = prefixSpan(rule.prefix);
  return { ...map, rules, shards: withBorders(map.shards, [start, end]) };
}

/** Also removes the borders that only the rule has allowed. */
function disallow(map: ShardMap, prefix: string): Changed {
  const rules = map.rules.filter((rule) => rule.prefix !== prefix);
  if (rules.length === map.rules.length)
    return `there is no rule for ${quotedKey(prefix)}; see \`synod shard rules\``;
  const span = prefixSpan(prefix);
  const isAway = ({ group, target }: Assignment): boolean => group !== rootGroup || target !== rootGroup;
  if (partsIn(map.shards, span).some(isAway) || map.moves.some((move) => overlaps(move, span)))
    return `keys below ${quotedKey(prefix)} are outside group 1; use \`synod shard gather\``;
  const shards: Assignment[] = [];
  for (const shard of updated(map.shards, span, () => ({ isPinned: false, problem: '' }))) {
    const before = isBetweenUnits(rules, shard.start) ? undefined : shards.pop();
    shards.push(before ? { ...before, end: shard.end } : shard);
  }
  return { ...map, rules, shards };
}

function pin(map: ShardMap, { group, ...span }: Pin): Changed {
  const target = groupOf(map, group);
  if (target === undefined) return unknownGroup(group);
  if (target.isDraining)
    return `group ${group} is drained; choose another one, or end that with \`synod group add\``;
  return {
    ...map,
    shards: updated(map.shards, span, () => ({ target: group, isPinned: true, problem: '' })),
  };
}

/** Changes whole shards. */
function withShards(map: ShardMap, span: Span, change: (shard: Assignment) => Partial<Assignment>): ShardMap {
  const changed = partsIn(map.shards, span).map((shard) => ({ ...shard, ...change(shard) }));
  return {
    ...map,
    shards: map.shards.toSpliced(
      countBefore(map.shards, ({ end }) => end <= span.start),
      changed.length,
      ...changed,
    ),
  };
}

const givenUp = ({ group, target }: Assignment, problem: string): Partial<Assignment> =>
  group === target ? {} : { target: group, isPinned: false, problem };

function advanceMove(
  map: ShardMap,
  step: 'switch' | 'finish',
  { move: number, problem, frozenMs }: Progress,
): Changed {
  const move = map.moves.find((one) => one.number === number);
  if (move === undefined) return map;
  // The source can have taken the keys back (S27).
  if (step === 'switch' && isVacant(groupOf(map, move.target))) return `group ${move.target} is lost`;
  if (step === 'switch') return withShards(map, move, () => ({ group: move.target }));
  const rest = { ...map, moves: map.moves.filter((one) => one !== move) };
  return withShards(rest, move, (shard) =>
    problem !== '' && shard.target === move.target ? givenUp(shard, problem) : { frozenMs },
  );
}

function edited(map: ShardMap, change: MapChange['kind']): Changed {
  switch (change?.$case) {
    case 'join':
      return join(map, change.value.groups);
    case 'leave':
      return leave(map, change.value.numbers);
    case 'remove':
      return remove(map, change.value);
    case 'announce':
      return announce(map, change.value);
    case 'allow':
      return allow(map, change.value);
    case 'disallow':
      return disallow(map, change.value);
    case 'split':
      return { ...map, shards: withBorders(map.shards, change.value.keys) };
    case 'pin':
      return pin(map, change.value);
    case 'unpin':
      return withShards(map, change.value, () => ({ isPinned: false, problem: '' }));
    case 'cancel':
      return withShards(map, change.value, (shard) => givenUp(shard, cancelledByOperator));
    case 'replace':
      return replace(map, change.value);
    case 'vacate':
      return vacate(map, change.value);
    case 'manual':
      return { ...map, isManual: change.value || undefined };
    case 'balance':
      return map.isManual ? map : withPlan(map, change.value);
    case 'switch':
    case 'finish':
      return advanceMove(map, change.$case, change.value);
    case undefined:
      return 'the change is empty';
  }
}

/** Describes how a map would divide a unit or exceed a limit. */
function mapProblem(map: ShardMap): string | undefined {
  const { rules, shards } = map;
  for (const name of ['groups', 'rules', 'shards'] as const)
    if (map[name].length > mapLimits[name]) return `a cluster has at most ${mapLimits[name]} ${name}`;
  for (const [index, { prefix }] of rules.entries()) {
    const { start = prefix } = unitOf(rules.slice(0, index), prefix) ?? {};
    if (start !== prefix)
      return `the rule for ${quotedKey(prefix)} would be inside the unit ${quotedKey(start)}; use the whole unit as the prefix`;
  }
  for (const { start, target } of shards) {
    const unit = unitOf(rules, start);
    if (unit === undefined && (target !== rootGroup || !isBetweenUnits(rules, start)))
      return uncovered(start);
    if (unit !== undefined && unit.start !== start)
      return `the border ${quotedKey(start)} would be inside the unit ${quotedKey(unit.start)}; use the whole unit, or see \`synod shard rules\``;
  }
  return undefined;
}

/** Whether a change is followed by spreading the shards. */
export const spreads = (change: MapChange['kind']): boolean =>
  ['join', 'leave', 'split', 'unpin'].includes(change?.$case ?? '');

/** Keeps the version. @param byLoad replaces the spreading by count */
export function changeMap(map: ShardMap, change: MapChange['kind'], byLoad?: Plan): Changed {
  let next = edited(map, change);
  if (typeof next === 'string') return next;
  if (spreads(change)) next = byLoad ? spread(withPlan(next, byLoad), false) : spread(next);
  const keepsBorders = change?.$case === 'switch' || change?.$case === 'finish';
  return (keepsBorders ? undefined : mapProblem(next)) ?? withMoves(next);
}
