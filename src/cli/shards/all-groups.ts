/** A command for all groups is complete only if each of them responds. */

import type { MethodDefinition } from '@grpc/grpc-js';
import { QuotaServiceService, type ListResponse } from '../../../gen/synod/quota/v1/quota.js';
import { CallError } from '../../rpc/call-error.js';
import { silenceText } from '../../status/groups.js';
import type { ClientFlags } from '../client.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { callAnyReplica, NoResponse, responseOrSilence } from '../member/calls.js';
import type { Terminal } from '../terminal.js';

export const downGroupsOf = ({ silentGroups, outdatedGroups }: ListResponse): number[] =>
  silentGroups.filter((group) => !outdatedGroups.includes(group));

/**
 * Returns the groups that do not respond now, or undefined if that is unknown. The list of quotas serves for this, because it asks each
 * group anew, and any user may call it. The report of the balancer is only for root, and lags behind a failure.
 */
export async function probeGroups(
  flags: ClientFlags,
  terminal: Terminal,
): Promise<readonly number[] | undefined> {
  const response = await callAnyReplica(QuotaServiceService.list, {}, flags, terminal);
  // etcd has no groups.
  if (response instanceof CallError && response.code === 'UNIMPLEMENTED') return [];
  return response === undefined || response instanceof CallError ? undefined : downGroupsOf(response);
}

/** As `requireResponse`, for a read of keys. A healthy endpoint also fails it if their group is down, so that group is named instead. */
export async function requireFromOwners<Request, Reply>(
  method: MethodDefinition<Request, Reply>,
  request: Request,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<Reply | CallError> {
  const response = await responseOrSilence(method, request, flags, terminal);
  if (!(response instanceof NoResponse)) return response;
  const [group] = (await probeGroups(flags, terminal)) ?? [];
  if (group === undefined) throw response;
  throw new CommandFailure({ ...response.details, message: silenceText(group) });
}

/**
 * Reports the groups that a command has missed, and returns its exit code.
 * @param silentGroups undefined if they are unknown
 * @param consequence what is missing, such as `keys are missing`
 */
export function reportSilence(
  silentGroups: readonly number[] | undefined,
  consequence: string,
  { json }: ClientFlags,
  terminal: Terminal,
): ExitCode {
  const causes = silentGroups?.map(silenceText) ?? ['not all groups have responded; see `synod status`'];
  if (!json) for (const cause of causes) terminal.note(`warning: ${consequence}, because ${cause}`);
  return causes.length === 0 ? exitCodes.done : exitCodes.unreachable;
}
