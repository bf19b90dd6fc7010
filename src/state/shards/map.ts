import type { Assignment, Group, Move, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { allKeys, partsIn } from '../mvcc/spans.js';
import { ruleOf } from './units.js';

/** The group that holds the map, the users and the leases. */
export const rootGroup = 1;

export const emptyMap: ShardMap = {
  version: 0,
  groups: [],
  rules: [],
  shards: [{ ...allKeys, group: rootGroup, target: rootGroup, isPinned: false, problem: '' }],
  moves: [],
  lastMove: 0,
  hasLanes: false,
};

export const firstMap = (root: Group): ShardMap => ({
  ...emptyMap,
  groups: [{ ...root, number: rootGroup }],
});

/** The place of a group that is lost, or not restored yet. No move begins from or to it. */
export const vacancy = (number: number, clusterId: string): Group => ({
  number,
  clusterId,
  peerAddresses: [],
  clientAddresses: [],
  isDraining: false,
});

export const isVacant = (group: Group | undefined): boolean => group?.peerAddresses.length === 0;

export const movesOf = ({ moves }: ShardMap, group: number): Move[] =>
  moves.filter(({ source, target }) => source === group || target === group);

export const groupOf = ({ groups }: Pick<ShardMap, 'groups'>, number: number): Group | undefined =>
  groups[number - 1]?.number === number
    ? groups[number - 1]
    : groups.find((group) => group.number === number);

/** Chooses the fewest new targets that empty the draining groups, and make the counts of the others differ by one at most. */
export function spread(map: ShardMap, evensCounts = true): ShardMap {
  const loads = map.groups
    .filter(({ isDraining }) => !isDraining)
    .map(({ number }) => ({ number, count: 0, free: new Array<Assignment>() }));
  const byNumber = new Map(loads.map((load) => [load.number, load]));
  const homeless: Assignment[] = [];
  for (const shard of map.shards) {
    if (ruleOf(map.rules, shard.start) === undefined) continue;
    const load = byNumber.get(shard.target);
    if (load !== undefined) load.count += 1;
    if (!shard.isPinned && shard.problem === '') (load?.free ?? homeless).push(shard);
  }
  const targets = new Map<Assignment, number>();
  for (;;) {
    const [lightest] = loads.sort((one, other) => one.count - other.count || one.number - other.number);
    if (lightest === undefined) break;
    const donor =
      homeless.length > 0 || !evensCounts
        ? undefined
        : loads.findLast(({ count, free }) => free.length > 0 && count > lightest.count + 1);
    const shard = (donor?.free ?? homeless).pop();
    if (shard === undefined) break;
    if (donor !== undefined) donor.count -= 1;
    lightest.count += 1;
    targets.set(shard, lightest.number);
  }
  const retarget = (shard: Assignment): Assignment => {
    const target = targets.get(shard);
    return target === undefined ? shard : { ...shard, target };
  };
  return { ...map, shards: map.shards.map(retarget) };
}

export const movingShards = ({ shards, moves }: ShardMap): Set<Assignment> =>
  new Set(moves.flatMap((move) => partsIn(shards, move)));

/** Orders the moves that can begin: one at a time for a key (S10), and for a pair of groups, so that a dead group delays no other pair. */
export function withMoves(map: ShardMap): ShardMap {
  const moves = [...map.moves];
  const moving = movingShards(map);
  const pairs = new Set(moves.map(({ source, target }) => `${source} ${target}`));
  let { lastMove } = map;
  for (const shard of map.shards) {
    const { start, end, group: source, target } = shard;
    if (source === target || moving.has(shard) || pairs.has(`${source} ${target}`)) continue;
    if (isVacant(groupOf(map, source)) || isVacant(groupOf(map, target))) continue;
    pairs.add(`${source} ${target}`);
    moves.push({ number: (lastMove += 1), start, end, source, target });
  }
  return { ...map, moves, lastMove };
}
