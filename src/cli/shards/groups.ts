import { ShardServiceService as service } from '../../../gen/synod/shard/v1/shard.js';
import { printable } from '../../runtime/printable.js';
import type { ClientFlags } from '../client.js';
import type { ExitCode } from '../errors.js';
import { alignColumns, joinLines } from '../layout.js';
import { fetchAll, noReplicaReachable } from '../status/fetch.js';
import { printResult, type Terminal } from '../terminal.js';
import { balanceIfPermitted } from './balance.js';
import { atRest, call, queryMap, refused, stayText, untilSpread, type WaitFlags } from './calls.js';

// All commands throw `CommandFailure`.

export async function listCommand(flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const map = await queryMap(flags, terminal);
  const balance = await balanceIfPermitted(flags, terminal);
  const groups = map.groups.map(({ number, clusterId, clientAddresses, isDraining }) => {
    const shards = map.shards.filter(({ group }) => group === number).length;
    const state = balance?.silentGroups.includes(number)
      ? 'down'
      : isDraining
        ? shards > 0
          ? 'draining'
          : 'drained'
        : 'active';
    return { group: number, state, shards, clusterId, endpoints: clientAddresses };
  });
  const rows = groups.map(({ group, state, shards, endpoints }) => [
    `${group}`,
    state,
    `${shards}`,
    printable(endpoints.join()),
  ]);
  return printResult(
    terminal,
    flags,
    { groups },
    joinLines(alignColumns([['GROUP', 'STATE', 'SHARDS', 'ENDPOINTS'], ...rows])),
  );
}

export async function addCommand(
  endpoint: string,
  flags: WaitFlags & { readonly as?: number },
  terminal: Terminal,
): Promise<ExitCode> {
  const statuses = await fetchAll([endpoint], { ...flags, endpoints: [endpoint] }, terminal);
  const peerAddresses = statuses.flatMap((status) => (status.reachable ? status.peerAddress : []));
  if (peerAddresses.length === 0) throw noReplicaReachable(statuses.filter((status) => !status.reachable));
  const [group = 0] = (await call(service.join, { peerAddresses, replaces: flags.as }, flags, terminal))
    .groups;
  await untilSpread(flags, terminal);
  return printResult(terminal, flags, { group }, `${endpoint} is in group ${group}\n`);
}

export async function drainCommand(group: number, flags: WaitFlags, terminal: Terminal): Promise<ExitCode> {
  await call(service.leave, { groups: [group] }, flags, terminal);
  const [left] = await atRest((shard) => shard.group === group || shard.isMoving, flags, terminal);
  if (left !== undefined) throw refused(stayText(left));
  return printResult(
    terminal,
    flags,
    { group },
    `group ${group} is ${flags.wait ? 'drained' : 'draining'}\n`,
  );
}

export async function removeCommand(
  group: number,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  await call(service.remove, { group }, flags, terminal);
  const text = `group ${group} is removed; stop its replicas in a minute, when clients have completed their retries\n`;
  return printResult(terminal, flags, { group }, text);
}
