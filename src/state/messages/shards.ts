// The state of shards is kept in its generated messages, which are never changed in place.
export type {
  DataOrigin,
  ShardCommand,
  Sharding,
  ShardMap,
  ShardResult,
} from '../../../gen/synod/shard/v1/state.js';
