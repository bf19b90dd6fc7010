import { Phase } from '../../../gen/synod/shard/v1/state.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { counter, gauge, type Family } from './families.js';

/** A cluster without shards counts as group 1 with one shard. */
export function shardMetrics(group: LocalGroup | undefined, heldMs = 0): Family[] {
  const { sharding, number, counts, sampler, options } = group ?? {};
  const { shards, moves, version } = mapOf(sharding);
  const own = moves.filter(({ source }) => source === number);
  const isHandingOver = (move: (typeof own)[number]): boolean =>
    shards.some((shard) => shard.start === move.start && shard.group === number) &&
    sharding?.holdings.some((holding) => holding.move === move.number && holding.phase === Phase.RELEASED) ===
      true;
  return [
    gauge('synod_group', 'Number of the group of this replica.', number),
    gauge(
      'synod_shards',
      'Number of shards in this group.',
      group && shards.filter((shard) => shard.group === number).length,
    ),
    gauge('synod_shard_map_version', 'Version of the map that this replica has.', group && version),
    gauge('synod_shards_leaving', 'Number of moves from this group.', group && own.length),
    gauge(
      'synod_shards_unserved',
      'Number of shards that this group has released, and no other has confirmed.',
      group && own.filter(isHandingOver).length,
    ),
    counter('synod_shard_moves_total', 'Total number of moves that this replica has ended.', [
      [{ outcome: 'moved' }, counts?.moved],
      [{ outcome: 'cancelled' }, counts?.cancelled],
    ]),
    counter(
      'synod_shard_frozen_seconds_total',
      'Total time for which those moves have delayed writes.',
      counts && counts.frozenMs / 1000,
    ),
    counter('synod_shard_requests_total', 'Total number of requests for keys in a cluster with shards.', [
      [{ route: 'local' }, sampler?.total],
      [{ route: 'passed_on' }, counts?.passedOn],
    ]),
    counter(
      'synod_shard_advances_total',
      'Total number of proposals that close a revision.',
      counts?.advances,
    ),
    gauge(
      'synod_shard_watch_delay_seconds',
      'Longest time for which a watch has waited for another group.',
      group && heldMs / 1000,
    ),
    gauge(
      'synod_shard_leases_ending',
      'Number of ended leases that can still have keys in some group.',
      options?.state.versions.leases.ending.size,
    ),
  ];
}
