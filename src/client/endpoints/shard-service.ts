import { ShardServiceService as service } from '../../../gen/synod/shard/v1/shard.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { Locate } from './endpoint-selector.js';
import type { StoreTransport } from '../store/service.js';

export function locateOver(transport: Pick<StoreTransport, 'unary'>): Locate {
  const locate = transport.unary(service.locate);
  return async ({ key, version }, options) => {
    const { group, owner, map } = await locate({ key: fromBinaryString(key), version }, options);
    const shards =
      map?.shards.map((shard) => ({ start: toBinaryString(shard.start), group: shard.group })) ?? [];
    return { group, owner, map: map && { version: map.version, groups: map.groups, shards } };
  };
}
