import {
  Phase,
  type Holding,
  type Move,
  type Place,
  type Sharding,
} from '../../../gen/synod/shard/v1/state.js';
import type { KeyRange } from '../mvcc/key-range.js';
import { emptyMap, rootGroup } from './map.js';
import { mapOf } from './map-versions.js';
import { partAt } from './search.js';
import { allKeys, partsIn, spanOf, type Span } from '../mvcc/spans.js';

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

/** The state of a cluster that waits for its first copy of the map. */
export const unjoined = (rootClusterId: string): Sharding => ({
  rootClusterId,
  group: 0,
  map: emptyMap,
  holdings: [noKeys],
  undos: [],
  leaseFences: [],
});

/** The number of the move by which a replaced group releases its keys (S24). No step of another move can follow it (S6). */
export const lastMoveNumber = Number.MAX_SAFE_INTEGER;

export const isLeaving = ({ phase }: Holding): boolean => phase === Phase.COPYING || phase === Phase.FROZEN;

export const isWritable = ({ phase }: Holding): boolean =>
  phase === Phase.SERVING || phase === Phase.COPYING || phase === Phase.CANCELLED;

export const isReadable = (holding: Holding): boolean =>
  isWritable(holding) || holding.phase === Phase.FROZEN;

/** Whether the source of a move has released a range, but still has all of its keys. */
export function isUndropped({ phase, move, cursor }: Holding, { holdings }: Sharding): boolean {
  const first = holdings.find((holding) => holding.move === move);
  return phase === Phase.RELEASED && cursor?.key === first?.start && cursor?.revision === 0;
}

/** Whether a cluster was restored as a group, and no group 1 has enrolled it yet. */
export const awaitsRoot = (sharding: Sharding | undefined): boolean => sharding?.rootClusterId === '';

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

/** Divides a span by `ownerOf`, in the order of its keys. */
export function placesOf(sharding: Sharding, span: Span): Place[] {
  const borders = [...partsIn(sharding.holdings, span), ...partsIn(mapOf(sharding).shards, span)].map(
    ({ start }) => start,
  );
  const places: Place[] = [];
  for (const start of [span.start, ...borders.filter((border) => border > span.start).sort()]) {
    const [last, group] = [places.at(-1), ownerOf(sharding, start)];
    if (last?.group === group) continue;
    if (last !== undefined) last.end = start;
    places.push({ start, end: span.end, group });
  }
  return places;
}

/** Whether this group serves a range, and has itself made all of its changes from a revision on. */
export const servesSince = (sharding: Sharding | undefined, range: KeyRange, revision: number): boolean =>
  sharding === undefined ||
  holdingsIn(sharding, [range]).every((holding) => isReadable(holding) && revision > holding.activatedAt);

/** Describes why a snapshot of this group is no backup of the cluster. */
export function backupProblem(sharding: Sharding | undefined, format: 'synod' | 'etcd'): string | undefined {
  if (sharding === undefined) return undefined;
  const isWhole = sharding.group === rootGroup && sharding.holdings.every(isReadable);
  return isWhole && (format === 'synod' || !mapOf(sharding).hasLanes)
    ? undefined
    : 'this snapshot would hold the keys of one group only; use `synod snapshot save` with the endpoints of the cluster';
}
