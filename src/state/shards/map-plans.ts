import type { Assignment, Plan, ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { movingShards } from './map.js';
import { partAt } from './search.js';
import { cutAt } from '../mvcc/spans.js';
import { unitOf } from './units.js';

/** The borders of an operator are never removed by the balancer. */
export function withBorders(
  shards: readonly Assignment[],
  keys: readonly string[],
  isAutomatic?: true,
): Assignment[] {
  const borders = new Set(keys);
  return cutAt(shards, keys).map((shard) => (borders.has(shard.start) ? { ...shard, isAutomatic } : shard));
}

export const isFree = ({ isPinned, problem }: Assignment): boolean => !isPinned && problem === '';

export const canMerge = (lower: Assignment, upper: Assignment, moving: ReadonlySet<Assignment>): boolean =>
  upper.isAutomatic === true &&
  [lower, upper].every(
    (shard) =>
      isFree(shard) && !moving.has(shard) && shard.group === lower.group && shard.target === lower.group,
  );

/** The map can have changed since the plan was made, and an operator's choice comes first. */
export function withPlan(map: ShardMap, { splits, merges, moves }: Plan): ShardMap {
  const active = new Set(map.groups.flatMap(({ number, isDraining }) => (isDraining ? [] : number)));
  const targets = new Map(moves.map((move) => [move.start, move]));
  const [removed, moving] = [new Set(merges), movingShards(map)];
  const shards: Assignment[] = [];
  for (const shard of map.shards) {
    const [lower, move] = [shards.at(-1), targets.get(shard.start)];
    if (move?.end === shard.end && isFree(shard) && active.has(move.group))
      shards.push({ ...shard, target: move.group });
    else if (lower && removed.has(shard.start) && canMerge(lower, shard, moving))
      shards.splice(-1, 1, { ...lower, end: shard.end });
    else shards.push(shard);
  }
  const borders = splits.filter(
    (key) => unitOf(map.rules, key)?.start === key && partAt(shards, key).start !== key,
  );
  return { ...map, shards: withBorders(shards, borders, true) };
}
