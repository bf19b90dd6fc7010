import { z } from 'zod';
import { ShardServiceService as service } from '../../../../gen/synod/shard/v1/shard.js';
import type { GroupAction } from '../../../page/protocol.js';
import { PageError, parseBody } from '../../../page/site.js';
import { fromBinaryString } from '../../../runtime/bytes.js';
import { errorMessage } from '../../../runtime/errors.js';
import type { DevGroups } from '../groups.js';

const groupAction = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('add') }),
  z.object({ kind: z.enum(['drain', 'refill', 'kill', 'start']), group: z.uint32() }),
  z.object({ kind: z.literal('move'), group: z.uint32(), start: z.string() }),
]);

async function execute(groups: DevGroups, action: GroupAction): Promise<unknown> {
  if (action.kind === 'add') return groups.add();
  if (action.kind === 'drain') return groups.call(service.leave, { groups: [action.group] });
  if (action.kind === 'move')
    return groups.call(service.move, {
      prefix: fromBinaryString(action.start),
      isShard: true,
      action: { $case: 'group', value: action.group },
    });
  const { map } = await groups.call(service.locate, { key: Buffer.alloc(0) });
  const { peerAddresses = [], clientAddresses = [] } =
    map?.groups.find(({ number }) => number === action.group) ?? {};
  if (action.kind === 'refill')
    return groups.call(service.join, { peerAddresses: peerAddresses.slice(0, 1) });
  const cluster = groups.clusters.find(({ replicas }) =>
    replicas.some(({ process }) => clientAddresses.includes(process.address)),
  );
  if (cluster === undefined) throw new Error(`group ${action.group} is not one that synod dev has added`);
  for (const { process } of cluster.replicas) process[action.kind === 'kill' ? 'kill' : 'resume']();
  return undefined;
}

/** @throws PageError */
export async function actOnGroup(groups: DevGroups, body: unknown): Promise<void> {
  await execute(groups, parseBody(groupAction, body)).catch((error: unknown) => {
    throw new PageError(409, `Not done: ${errorMessage(error)}.`);
  });
}
