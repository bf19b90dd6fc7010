import {
  Assignment,
  Group,
  UnitRule,
  type MessageFns,
  type Sharding,
  type ShardMap,
  type Undo_Splice as Splice,
} from '../../../gen/synod/shard/v1/state.js';
import { sameBytes } from '../../runtime/bytes.js';
import { emptyMap } from './map.js';

/** Part of the state version. Each digest covers the undos, so their size is limited too. */
const undoLimits = { count: 1024, bytes: 1024 * 1024 } as const;

export const mapOf = (sharding: Sharding | undefined): ShardMap => sharding?.map ?? emptyMap;

/** Returns undefined if the lists are equal. */
function spliceBack<Item>(
  codec: MessageFns<Item>,
  before: readonly Item[],
  after: readonly Item[],
): Splice | undefined {
  const encode = (item: Item): Buffer => Buffer.from(codec.encode(item).finish());
  const isSameAt = (position: number): boolean => {
    const [one, other] = [before.at(position), after.at(position)];
    return (
      one === other || (one !== undefined && other !== undefined && sameBytes(encode(one), encode(other)))
    );
  };
  const shorter = Math.min(before.length, after.length);
  let [index, tail] = [0, 0];
  while (index < shorter && isSameAt(index)) index += 1;
  if (index === Math.max(before.length, after.length)) return undefined;
  while (index + tail < shorter && isSameAt(-1 - tail)) tail += 1;
  return {
    index,
    count: after.length - index - tail,
    items: before.slice(index, before.length - tail).map(encode),
  };
}

const spliced = <Item>(codec: MessageFns<Item>, list: Item[], splice: Splice | undefined): Item[] =>
  splice
    ? list.toSpliced(splice.index, splice.count, ...splice.items.map((bytes) => codec.decode(bytes)))
    : list;

/** Gives a map the next version. Returns undefined if it equals the present one. */
export function withNextMap(sharding: Sharding, next: ShardMap): Sharding | undefined {
  const map = mapOf(sharding);
  const undo = {
    groups: spliceBack(Group, map.groups, next.groups),
    rules: spliceBack(UnitRule, map.rules, next.rules),
    shards: spliceBack(Assignment, map.shards, next.shards),
  };
  const hasSameMoves = map.lastMove === next.lastMove && map.moves.length === next.moves.length;
  if (hasSameMoves && map.isManual === next.isManual && !undo.groups && !undo.rules && !undo.shards)
    return undefined;
  const undos = [...sharding.undos, undo].slice(-undoLimits.count);
  let bytes = 0;
  const excess = undos.findLastIndex(({ groups, rules, shards }) => {
    for (const splice of [groups, rules, shards])
      for (const item of splice?.items ?? []) bytes += item.length;
    return bytes > undoLimits.bytes;
  });
  return { ...sharding, map: { ...next, version: map.version + 1 }, undos: undos.slice(excess + 1) };
}

/** Returns undefined if the version is not kept. */
export function mapAt(sharding: Sharding, version: number): ShardMap | undefined {
  let map = mapOf(sharding);
  for (const { groups, rules, shards } of sharding.undos.toReversed()) {
    if (map.version <= version) break;
    map = {
      ...map,
      version: map.version - 1,
      moves: [],
      groups: spliced(Group, map.groups, groups),
      rules: spliced(UnitRule, map.rules, rules),
      shards: spliced(Assignment, map.shards, shards),
    };
  }
  return map.version === version ? map : undefined;
}
