import { Phase, type Holding, type Move, type Sharding } from '../../../gen/synod/shard/v1/state.js';
import type { KeyRange } from '../mvcc/key-range.js';
import { rootGroup } from './map.js';
import { mapOf } from './map-versions.js';
import { partAt } from './search.js';
import { allKeys, partsIn, spanOf } from './spans.js';

export const noKeys: Holding = {
  ...allKeys,
  phase: Phase.UNSPECIFIED,
  move: 0,
  peer: rootGroup,
  oldest: 0,
  expectedAt: 0,
  activatedAt: 0,
  base: 0,
  floor: 0,
  cursor: undefined,
  problem: '',
};

export const isLeaving = ({ phase }: Holding): boolean => phase === Phase.COPYING || phase === Phase.FROZEN;

export const isWritable = ({ phase }: Holding): boolean =>
  phase === Phase.SERVING || phase === Phase.COPYING || phase === Phase.CANCELLED;

export const isReadable = (holding: Holding): boolean =>
  isWritable(holding) || holding.phase === Phase.FROZEN;

export const holdingsIn = ({ holdings }: Sharding, ranges: readonly KeyRange[]): Holding[] =>
  ranges.flatMap((range) =>
    range.end === undefined ? partAt(holdings, range.key) : partsIn(holdings, spanOf(range)),
  );

export const highest = (holdings: readonly Holding[], revision: 'oldest' | 'activatedAt'): number =>
  holdings.reduce((found, holding) => Math.max(found, holding[revision]), 0);

/** The state of a move in this group; undefined before it begins, and after a later move has touched its range (S6). */
export function holdingOf({ holdings }: Sharding, move: Move): Holding | undefined {
  const parts = partsIn(holdings, move);
  return parts.every((part) => part.move === move.number) ? parts[0] : undefined;
}

/** The group to ask for a key. This group's own log is more recent than its map. */
export function ownerOf(sharding: Sharding, key: string): number {
  const holding = partAt(sharding.holdings, key);
  if (isReadable(holding)) return sharding.group;
  const { group } = partAt(mapOf(sharding).shards, key);
  return group === sharding.group ? holding.peer : group;
}

/** Describes why a snapshot of this group is no backup of the cluster. */
export function backupProblem(sharding: Sharding | undefined, format: 'synod' | 'etcd'): string | undefined {
  if (sharding === undefined) return undefined;
  if (sharding.group !== rootGroup || !sharding.holdings.every(isReadable))
    return 'a snapshot would hold the keys of one group only; bring all keys to group 1 with `synod shard gather`, and save there';
  return format === 'etcd' && mapOf(sharding).hasLanes
    ? "the revisions of several groups do not fit etcd's format; use `synod snapshot save`"
    : undefined;
}
