import type { MethodDefinition } from '@grpc/grpc-js';
import { parseAddress } from '../../rpc/address.js';
import { CallError, type CallReason } from '../../rpc/call-error.js';
import { openSingleUseChannel, unaryCall } from '../../rpc/channel.js';
import { openClientChannel } from '../../rpc/client-channel.js';
import { describeCallError } from '../../rpc/describe-error.js';
import { majorityOf } from '../../status/quorum.js';
import type { ClientFlags } from '../client.js';
import { clientCredentials } from '../credentials.js';
import { CommandFailure } from '../errors.js';
import { fetchAll, noReplicaReachable } from '../status/fetch.js';
import type { Terminal } from '../terminal.js';
import { membersIn, votersInContact, type MembersReport } from './members.js';

/** Asks all endpoints for the members. @throws CommandFailure if none answers, or if the view service names the servers */
export async function fetchMembers(flags: ClientFlags, terminal: Terminal): Promise<MembersReport> {
  if (flags.viewService !== undefined) throw namedByViewService();
  const statuses = await fetchAll(flags.endpoints, flags, terminal);
  const unreachable = statuses.filter((status) => !status.reachable);
  if (unreachable.length === statuses.length) throw noReplicaReachable(unreachable);
  const members = membersIn(statuses);
  if (members === undefined) throw namedByViewService();
  return members;
}

const namedByViewService = (): CommandFailure =>
  new CommandFailure({
    kind: 'refused',
    message:
      'with the primary-backup engine, the view service manages the members automatically; start a server with --view-service',
  });

/** Errors after which another replica, or the same one later, may accept the change. */
const passing: ReadonlySet<CallReason> = new Set([
  'NOT_PROPOSED',
  'OUTCOME_UNKNOWN',
  'QUEUE_FULL',
  'DISK_FULL',
  'UNKNOWN',
]);

/** Asks one endpoint after the other. Returns the reply or the refusal; undefined without either. @throws CommandFailure after Ctrl-C */
export async function callAnyReplica<Request, Reply>(
  method: MethodDefinition<Request, Reply>,
  request: Request,
  flags: ClientFlags,
  { interrupted }: Terminal,
  requestId?: string,
): Promise<Reply | CallError | undefined> {
  const credentials = await clientCredentials(flags);
  for (const endpoint of flags.endpoints) {
    const channel = openClientChannel(parseAddress(endpoint), credentials, [], openSingleUseChannel);
    try {
      return await unaryCall(channel, method)(request, {
        timeoutMs: flags.timeout,
        signal: interrupted,
        ...(requestId !== undefined && { requestId }),
      });
    } catch (error) {
      if (interrupted.aborted) throw new CommandFailure({ kind: 'interrupted', message: 'interrupted' });
      if (!(error instanceof CallError)) throw error;
      if (!passing.has(error.reason) || error.code === 'UNIMPLEMENTED') return error;
    } finally {
      channel.close();
    }
  }
  return undefined;
}

export const refusedByCluster = ({ message, reason }: CallError): CommandFailure =>
  new CommandFailure({ kind: 'refused', message: describeCallError(message), reason });

export function noMajority(report: MembersReport): CommandFailure {
  const inContact = votersInContact(report);
  const { length } = report.ids;
  return new CommandFailure({
    kind: 'timed-out',
    message:
      inContact >= majorityOf(length)
        ? 'the membership change timed out; try again'
        : `${inContact} of ${length} voters are reachable, and a change requires ${majorityOf(length)}. If the others are ` +
          'permanently lost, see `synod member salvage --help`',
  });
}
