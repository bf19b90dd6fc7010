import type { ShardMap } from '../../../gen/synod/shard/v1/state.js';
import { countBefore } from '../../runtime/binary-search.js';
import { endless, type Span } from '../mvcc/spans.js';

export const isPartition = (spans: readonly Span[]): boolean =>
  spans.at(-1)?.end === endless && spans.every(({ start }, index) => start === (spans[index - 1]?.end ?? ''));

/** Leaves out what two versions of the map share in memory; see `Copy.basis`. */
export function differenceOf(basis: ShardMap, map: ShardMap): ShardMap {
  let index = 0;
  const shards = map.shards.filter((shard) => {
    while (basis.shards[index] !== shard && (basis.shards[index]?.start ?? endless) < shard.start) index += 1;
    const isShared = basis.shards[index] === shard;
    index += Number(isShared);
    return !isShared;
  });
  return { ...map, shards, groups: map.groups === basis.groups ? [] : map.groups };
}

/** Returns undefined if the difference does not fit. */
export function withDifference(basis: ShardMap, difference: ShardMap): ShardMap | undefined {
  const shards = [...basis.shards];
  for (const shard of difference.shards) {
    const first = countBefore(shards, ({ end }) => end <= shard.start);
    shards.splice(first, countBefore(shards, ({ start }) => start < shard.end) - first, shard);
  }
  const fits = difference.shards.every((shard) => {
    const index = countBefore(shards, ({ start }) => start < shard.start);
    return (
      (shards[index - 1]?.end ?? '') === shard.start && (shards[index + 1]?.start ?? endless) === shard.end
    );
  });
  return fits
    ? { ...difference, shards, groups: difference.groups.length > 0 ? difference.groups : basis.groups }
    : undefined;
}
