import { ShardServiceService as service } from '../../gen/synod/shard/v1/shard.js';
import type { MethodContext } from '../api/call/context.js';
import type { MethodTable } from '../api/table.js';
import { toBinaryString } from '../runtime/bytes.js';
import type { GroupView, ShardsView } from './protocol.js';

/** Uses the local map, so that the shards can be seen while group 1 is down. */
export async function shardsView(table: MethodTable, context: MethodContext): Promise<ShardsView> {
  const located = table.has(service.locate.path)
    ? await table.call(service.locate, { key: Buffer.alloc(0) }, context)
    : undefined;
  const { groups = [], shards = [] } = located?.map ?? {};
  const balance =
    groups.length > 1 ? await table.call(service.balance, {}, context).catch(() => undefined) : undefined;
  const loads = new Map(balance?.loads.map(({ start, ...load }) => [toBinaryString(start), load]));
  const owners = new Set(shards.map(({ group }) => group));
  return {
    own: located?.group ?? 1,
    groups: groups.map(({ number, isDraining, clientAddresses: [address = ''] }): GroupView => {
      const drainState = owners.has(number) ? 'draining' : 'drained';
      return {
        number,
        address,
        state: balance?.silentGroups.includes(number) ? 'down' : isDraining ? drainState : 'active',
      };
    }),
    shards: shards.map(({ start, ...shard }) => ({
      ...shard,
      start: toBinaryString(start),
      load: loads.get(toBinaryString(start)),
    })),
  };
}
