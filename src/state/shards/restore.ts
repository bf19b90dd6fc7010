// A cluster is restored one group at a time. Group 1 begins with a map in which the other groups are vacant. Each of those waits with its
// keys, and serves no client, until an operator adds it. Both know the vacancy by a name that depends on the restored files (S28).

import {
  Phase,
  type Group,
  type Holding,
  type Sharding,
  type ShardMap,
} from '../../../gen/synod/shard/v1/state.js';
import { isReadable, isUndropped, noKeys, unjoined } from './holdings.js';
import { rootGroup, vacancy } from './map.js';
import { partAt } from './search.js';
import { allKeys, cutAt, type Span } from '../mvcc/spans.js';

/** What a backup keeps of the map: the rules, and the present owners. */
export const layoutOf = (map: ShardMap): ShardMap => ({
  ...map,
  groups: map.groups.map(({ number }) => vacancy(number, '')),
  shards: map.shards.map((shard) => ({ ...shard, target: shard.group, problem: '', frozenMs: undefined })),
  moves: [],
});

/** A backup, or the state of one group. */
export interface SavedPart {
  readonly revision: number;
  /** Undefined if it has all keys. */
  readonly sharding: Sharding | undefined;
}

/** The revision through which a part has all changes of a key; undefined if it has no whole copy. */
function throughOf({ revision, sharding }: SavedPart, key: string): number | undefined {
  if (sharding === undefined) return revision;
  const holding = partAt(sharding.holdings, key);
  if (isReadable(holding)) return revision;
  if (holding.phase === Phase.COMPLETE) return holding.cursor?.revision;
  return isUndropped(holding, sharding) ? holding.floor : undefined;
}

/** Divides all keys by the part that has their newest copy. Of two equal ones, the later part counts. */
export function newestParts<Part extends SavedPart>(
  parts: readonly Part[],
): (Span & { readonly part: Part | undefined })[] {
  const borders = parts.flatMap(({ sharding }) => sharding?.holdings.map(({ start }) => start) ?? []);
  return cutAt([allKeys], borders).map((span) => {
    const [newest] = parts
      .flatMap((part) => [throughOf(part, span.start) ?? []].flat().map((through) => ({ part, through })))
      .reverse()
      .sort((one, other) => other.through - one.through);
    return { ...span, part: newest?.part };
  });
}

function holdingsOf({ shards }: ShardMap, group: number, phase: Phase): Holding[] {
  return shards.map(({ start, end, group: owner }) => ({
    ...{ ...noKeys, start, end },
    phase: owner === group ? phase : Phase.UNSPECIFIED,
  }));
}

/** @param vacancyOf names the vacancy of a group */
export const restoredRoot = (
  layout: ShardMap,
  root: Group,
  vacancyOf: (group: number) => string,
): Sharding => ({
  ...unjoined(root.clusterId),
  group: rootGroup,
  map: {
    ...layout,
    groups: layout.groups.map(({ number }) =>
      number === rootGroup ? root : vacancy(number, vacancyOf(number)),
    ),
  },
  holdings: holdingsOf(layout, rootGroup, Phase.SERVING),
});

/** The first copy of the map activates its keys. */
export const restoredGroup = (layout: ShardMap, group: number): Sharding => ({
  ...unjoined(''),
  holdings: holdingsOf(layout, group, Phase.COMPLETE),
});
