import { join } from 'node:path';
import { ShardServiceService as service } from '../../../gen/synod/shard/v1/shard.js';
import { peerAddressOf } from '../../server/addresses.js';
import { call, queryMap, untilSpread } from '../shards/calls.js';
import type { Terminal } from '../terminal.js';
import { listDirectory } from './directory.js';
import { votingPlan, type DevPlan, type VotingPlanOptions } from './plan.js';

/** They make ten shards. */
const borders = ['c', 'e', 'g', 'j', 'm', 'p', 'r', 't', 'w'];

/** The number of groups that earlier runs have left. They always start, because they may hold keys. */
export async function existingGroups(directory: string | undefined): Promise<number> {
  const names = directory === undefined ? [] : await listDirectory(directory);
  return Math.max(1, ...names.map((name) => Number(/^group-([2-9])$/.exec(name)?.[1] ?? 1)));
}

/** The plans of group 2 and those after it. @param addresses of all groups */
export function furtherGroups(first: VotingPlanOptions, addresses: readonly string[]): DevPlan[] {
  const {
    clusterId,
    dataDirectory,
    addresses: { length },
  } = first;
  return Array.from({ length: addresses.length / length - 1 }, (_, index) => {
    const group = index + 2;
    const own = {
      addresses: addresses.slice((group - 1) * length, group * length),
      clusterId: `${clusterId}-${group}`,
      dataDirectory: dataDirectory && join(dataDirectory, `group-${group}`),
    };
    return votingPlan({ ...first, ...own, rebuild: undefined });
  });
}

/** Adds the groups that are new. A cluster without a map first gets units and shards. @throws CommandFailure */
export async function joinGroups(
  first: DevPlan,
  further: readonly DevPlan[],
  terminal: Terminal,
): Promise<void> {
  const flags = {
    ...first.credentials.tls,
    endpoints: first.addresses,
    timeout: 20_000,
    logLevel: 'silent',
  } as const;
  if ((await queryMap(flags, terminal)).version === 0) {
    await call(service.allow, { prefix: Buffer.alloc(0), depth: 1 }, flags, terminal);
    await call(service.split, { keys: borders.map((key) => Buffer.from(key)) }, flags, terminal);
  }
  const peerAddresses: string[] = [];
  for (const { addresses } of further) {
    const { group } = await call(
      service.locate,
      { key: Buffer.alloc(0) },
      { ...flags, endpoints: addresses },
      terminal,
    );
    if (group <= 1) peerAddresses.push(...addresses.slice(0, 1).map(peerAddressOf));
  }
  if (peerAddresses.length === 0) return;
  await call(service.join, { peerAddresses }, flags, terminal);
  await untilSpread(flags, terminal);
}
