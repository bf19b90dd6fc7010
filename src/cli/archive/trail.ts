/** Asks the audit trail of a cluster for the times and authors of changes, and for the revision at a time. */

import {
  FindRevisionResponse_Problem as Problem,
  TrailServiceService as service,
  type FindRevisionResponse,
  type ListChangesRequest,
  type ListChangesResponse,
  type ListStoredChangesRequest,
  type ListStoredChangesResponse,
} from '../../../gen/synod/trail/v1/trail.js';
import { clockToleranceMs } from '../../replicated-log/authors-wire.js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import { wrongUsage } from '../errors.js';
import { NoResponse, refusedByCluster, requireResponse, responseOrSilence } from '../member/calls.js';
import { requireFromOwners } from '../shards/all-groups.js';
import { refused } from '../shards/calls.js';
import type { Terminal } from '../terminal.js';
import { formatTime, localZone } from './time.js';

/** Returns undefined if the server lacks the service, as with `primary-backup`. @throws CommandFailure */
function responseOf<Response>(response: Response | CallError): Response | undefined {
  if (!(response instanceof CallError)) return response;
  if (response.code === 'UNIMPLEMENTED') return undefined;
  throw refusedByCluster(response);
}

/** Returns undefined if the server lacks the method. @throws CommandFailure */
export const listRecorded = async (
  request: ListChangesRequest,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ListChangesResponse | undefined> =>
  responseOf(await requireResponse(service.listChanges, request, flags, terminal));

/** Returns undefined if the server lacks the method. @throws CommandFailure */
export const listStored = async (
  request: ListStoredChangesRequest,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<ListStoredChangesResponse | undefined> =>
  responseOf(await requireFromOwners(service.listStoredChanges, request, flags, terminal));

/** @throws CommandFailure unless a trail knows the revision at that time */
export async function revisionAt(timeMs: number, flags: ClientFlags, terminal: Terminal): Promise<number> {
  const request = { timeMs: Math.max(0, timeMs) };
  const sentMs = Date.now();
  const response = responseOf(await requireResponse(service.findRevision, request, flags, terminal));
  const time = `${formatTime(timeMs)} (${localZone()})`;
  const advice = 'add --archive with the backup directory, or name a revision that `synod history` shows';
  const byRevision = 'name a revision that `synod history` shows';
  const { nowMs = sentMs } = response ?? {};
  if (nowMs < sentMs - clockToleranceMs || nowMs > Date.now() + clockToleranceMs)
    throw refused(`the clock of a member differs from that of this machine; set it right, or ${byRevision}`);
  switch (response?.problem) {
    case Problem.UNSPECIFIED:
      return response.revision;
    case Problem.DELAY:
      throw refused(
        `a change can have been applied before or after ${time}, because of an outage, a member that was down, or a wrong clock; ${byRevision}`,
      );
    case Problem.GAP:
      throw refused(`the trail has a gap at ${time}, or begins later; ${advice}`);
    case Problem.CLOCKS:
      throw refused(`the clocks of the members disagree around ${time}; ${byRevision}`);
    case Problem.FUTURE:
      throw refused(`${time} is in the future of the cluster`);
    case Problem.SHARDS:
      throw wrongUsage(`with shards, a time needs the archive; ${advice}`);
    default:
      throw wrongUsage(`a time needs the archive, or a member with --trail-dir; ${advice}`);
  }
}

/** Returns undefined unless a trail knows the revision just before that time. @throws CommandFailure */
export async function revisionBefore(
  timeMs: number,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<number | undefined> {
  const request = { timeMs: Math.max(0, timeMs - 1) };
  const response = responseOf(await requireResponse(service.findRevision, request, flags, terminal));
  return response?.problem === Problem.UNSPECIFIED ? response.revision : undefined;
}

/** The times of an archive come from the clock of one replica. @throws CommandFailure if the trails contradict its revision at a time */
export async function checkArchivedTime(
  timeMs: number,
  revision: number,
  flags: ClientFlags,
  terminal: Terminal,
): Promise<void> {
  const ask = async (offsetMs: number): Promise<FindRevisionResponse | undefined> => {
    const request = { timeMs: Math.max(0, timeMs + offsetMs) };
    const response = await responseOrSilence(service.findRevision, request, flags, terminal);
    // A busy trail may contradict the archive.
    if (response instanceof NoResponse && response.message.includes('the trail is busy')) throw response;
    // The archive must also serve a cluster whose trail is missing or fails.
    return response instanceof CallError || response instanceof NoResponse ? undefined : response;
  };
  // An archive records a change a little later than a trail.
  const [earlier, later] = await Promise.all([ask(-2 * clockToleranceMs), ask(clockToleranceMs)]);
  const isContradicted =
    [earlier, later].some((response) => response?.problem === Problem.CLOCKS) ||
    (earlier?.problem === Problem.UNSPECIFIED && earlier.revision > revision) ||
    (later?.problem === Problem.UNSPECIFIED && later.revision < revision);
  if (isContradicted)
    throw refused(
      `the archive and the trail disagree about ${formatTime(timeMs)} (${localZone()}), so a clock was wrong; name a revision that \`synod history\` shows`,
    );
}
