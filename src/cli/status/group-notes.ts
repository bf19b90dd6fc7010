import { ShardServiceService as service } from '../../../gen/synod/shard/v1/shard.js';
import { CallError } from '../../rpc/call-error.js';
import { groupHealth, silenceNotes } from '../../status/groups.js';
import type { ReachableStatus } from '../../status/report.js';
import type { ClientFlags } from '../client.js';
import { counted } from '../format.js';
import { callAnyReplica } from '../member/calls.js';
import { probeGroups } from '../shards/all-groups.js';
import { hotLines } from '../shards/balance.js';
import type { Terminal } from '../terminal.js';

export interface GroupNotes {
  readonly heading: string;
  /** The groups that do not respond; undefined if they are unknown. */
  readonly silentGroups: readonly number[] | undefined;
  readonly sentences: readonly string[];
}

/** What `synod status` adds in a cluster of several groups. @param asked the replica to ask */
export async function groupNotes(
  { endpoint, serving, group }: ReachableStatus,
  given: ClientFlags,
  terminal: Terminal,
): Promise<GroupNotes | undefined> {
  const flags = { ...given, endpoints: [endpoint] };
  const located = await callAnyReplica(service.locate, { key: Buffer.alloc(0) }, flags, terminal);
  if (located instanceof CallError || located?.map === undefined) {
    if (group === null) return undefined;
    return {
      heading: `This is group ${group}:`,
      silentGroups: undefined,
      sentences: silenceNotes(undefined),
    };
  }
  const { groups, shards } = located.map;
  if (groups.length < 2) return undefined;
  const own = shards.filter((shard) => shard.group === located.group).length;
  const balance = serving ? await callAnyReplica(service.balance, {}, flags, terminal) : undefined;
  const reported = groupHealth(located.map, balance, {
    group: located.group,
    isServing: serving,
  }).silentGroups;
  // A probe would wait for a group that is known to hang.
  const silentGroups =
    reported.length > 0 ? reported : serving ? await probeGroups(flags, terminal) : undefined;
  const hot = balance === undefined || balance instanceof CallError ? [] : hotLines(balance);
  return {
    heading: `This is group ${located.group} of ${groups.length}, with ${own} of ${counted(shards.length, 'shard')}:`,
    silentGroups,
    sentences: [...silenceNotes(silentGroups), ...hot.map((line) => `Warning: ${line}.`)],
  };
}
