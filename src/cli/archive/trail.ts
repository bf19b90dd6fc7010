/** Asks the audit trail of a cluster for the times and authors of changes, and for the revision at a time. */

import {
  FindRevisionResponse_Problem as Problem,
  TrailServiceService as service,
  type Change,
  type FindRevisionResponse,
  type ListChangesRequest,
} from '../../../gen/synod/trail/v1/trail.js';
import type { Revisions } from '../../backup/archive/changes.js';
import { clockToleranceMs } from '../../replicated-log/authors-wire.js';
import { CallError } from '../../rpc/call-error.js';
import type { ClientFlags } from '../client.js';
import { wrongUsage } from '../errors.js';
import { callAnyReplica, refusedByCluster, requireResponse } from '../member/calls.js';
import { refused } from '../shards/calls.js';
import type { Terminal } from '../terminal.js';
import { formatTime, localZone } from './time.js';

/** What the trails know of the latest changes. The lists have the oldest first. */
export interface RecordedChanges {
  readonly changes: readonly Change[];
  readonly gaps: readonly Revisions[];
  /** Earlier revisions were not read. */
  readonly fromRevision: number;
  readonly hasShards: boolean;
}

/** Bounds the memory for a mass deletion, which is one line. */
const keysLimit = 100_000;

/** Returns undefined if the server lacks the service, as with `primary-backup`. @throws CommandFailure */
function responseOf<Response>(response: Response | CallError): Response | undefined {
  if (!(response instanceof CallError)) return response;
  if (response.code === 'UNIMPLEMENTED') return undefined;
  throw refusedByCluster(response);
}

/**
 * Reads back until the changes have `request.limit` puts. Returns undefined if no member has a trail.
 * @throws CommandFailure
 */
export async function readTrail(
  request: ListChangesRequest & { readonly revisions: Revisions },
  flags: ClientFlags,
  terminal: Terminal,
): Promise<RecordedChanges | undefined> {
  const changes: Change[] = [];
  const gaps: Revisions[] = [];
  const counts = { keys: 0, puts: 0 };
  let fromRevision = request.revisions.toRevision + 1;
  let hasShards = false;
  for (let { limit } = request; fromRevision > request.revisions.fromRevision; limit = 0) {
    const next = { ...request, limit, revisions: { ...request.revisions, toRevision: fromRevision - 1 } };
    const page = responseOf(await requireResponse(service.listChanges, next, flags, terminal));
    if (page === undefined || (!page.hasTrail && limit > 0)) return undefined;
    changes.push(...page.changes);
    gaps.push(...page.gaps);
    hasShards ||= page.hasShards;
    fromRevision = Math.min(page.fromRevision, fromRevision - 1);
    for (const { keys } of page.changes) {
      counts.keys += Math.max(1, keys.length);
      counts.puts += keys.filter(({ kind }) => kind !== 'delete').length;
    }
    if (counts.puts >= request.limit || counts.keys >= keysLimit) break;
  }
  // An undo needs the first revision of a mass deletion, so the other sources must continue.
  const first = request.revisions.fromRevision;
  if (counts.puts < request.limit && request.author === undefined && fromRevision > first) {
    gaps.push({ fromRevision: first, toRevision: fromRevision - 1 });
    fromRevision = first;
  }
  return { changes: changes.reverse(), gaps: gaps.reverse(), fromRevision, hasShards };
}

/** @throws CommandFailure unless a trail knows the revision at that time */
export async function revisionAt(timeMs: number, flags: ClientFlags, terminal: Terminal): Promise<number> {
  const request = { timeMs: Math.max(0, timeMs) };
  const sentMs = Date.now();
  const response = responseOf(await requireResponse(service.findRevision, request, flags, terminal));
  const time = `${formatTime(timeMs)} (${localZone()})`;
  const advice = 'add --archive with the backup directory, or name a revision';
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
    const response = await callAnyReplica(service.findRevision, request, flags, terminal);
    // The archive must also serve a cluster whose trail is missing or fails.
    return response instanceof CallError ? undefined : response;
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
