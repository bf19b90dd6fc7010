import { MembersServiceService, type FinishUpgradeResponse } from '../../../gen/synod/members/v1/members.js';
import { ShardServiceService } from '../../../gen/synod/shard/v1/shard.js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure, type ExitCode } from '../errors.js';
import { joinLines } from '../layout.js';
import { refusedByCluster, requireResponse } from '../member/calls.js';
import { refused } from '../shards/calls.js';
import { printResult, type Terminal } from '../terminal.js';
import { call } from '../usage/call.js';

interface Group {
  readonly number: number;
  readonly clusterId: string;
  readonly endpoints: readonly string[];
  /** Precedes each line about the group; empty in a cluster without shards. */
  readonly label: string;
}

/** Group 1 is last, as in the upgrade itself. A vacant group has no members, and its restore will have the latest version. */
async function groupsOf(flags: ClientFlags, terminal: Terminal): Promise<Group[]> {
  const { groups } = await call(ShardServiceService.query, {}, flags, terminal);
  const isAlone = groups.length === 1;
  return groups
    .filter(({ peerAddresses }) => peerAddresses.length > 0)
    .map(({ number, clusterId, clientAddresses }) => ({
      number,
      clusterId,
      // The addresses that replicas advertise may be behind a firewall.
      endpoints: isAlone ? flags.endpoints : clientAddresses,
      label: isAlone ? '' : `group ${number}: `,
    }))
    .toSorted((one, other) => other.number - one.number);
}

async function finish(
  { clusterId, endpoints, label }: Group,
  dryRun: boolean,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<FinishUpgradeResponse> {
  const response = await requireResponse(
    MembersServiceService.finishUpgrade,
    { clusterId, dryRun },
    { ...flags, endpoints },
    terminal,
    { isRetried: true, source: label },
  );
  if (!(response instanceof CallError)) return response;
  const { details } =
    response.code === 'UNIMPLEMENTED'
      ? refused('a member still runs an earlier release; upgrade all members first')
      : refusedByCluster(response);
  throw new CommandFailure({ ...details, message: label + details.message });
}

/** Adds to a failure that it has left the groups at different versions. */
function afterRaised(error: unknown, raised: readonly Group[]): unknown {
  if (!(error instanceof CommandFailure) || raised.length === 0) return error;
  const numbers = raised.map(({ number }) => number).toReversed();
  const named = `group${raised.length === 1 ? '' : 's'} ${numbers.join(' and ')}`;
  const message = `${error.message}. The version is already raised in ${named}, which ends the way back; run the command again`;
  return new CommandFailure({ ...error.details, message });
}

/** @throws CommandFailure */
export async function finishUpgradeCommand(flags: ClientFlags, terminal: Terminal): Promise<ExitCode> {
  const groups = await groupsOf(flags, terminal);
  // One raised group ends the way back for the cluster, so none is raised unless all can be.
  for (const group of groups) await finish(group, true, flags, terminal);
  const results = [];
  const lines = [];
  for (const [index, group] of groups.entries()) {
    const { previousStateVersion, stateVersion } = await finish(group, false, flags, terminal).catch(
      (error: unknown) => {
        throw afterRaised(error, groups.slice(0, index));
      },
    );
    results.push({ group: group.number, previousStateVersion, stateVersion });
    lines.push(
      previousStateVersion < stateVersion
        ? `${group.label}raised the state version from ${previousStateVersion} to ${stateVersion}`
        : `${group.label}state version ${stateVersion} is already active`,
    );
  }
  return printResult(terminal, flags, { groups: results.toReversed() }, joinLines(lines.toReversed()));
}
