import type { Origin } from '../../replica/queue/origin.js';
import type { Frontend } from '../../replica/requests/proposal.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import { groupKey, metadataOf, requestedCluster, requestIdKey, requestStartKey } from '../../rpc/metadata.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Session } from '../../state/operation.js';
import { requestName } from '../../state/sessions/request-name.js';
import type { AccessControl } from '../access/access-control.js';
import type { Rights } from '../access/rights.js';
import type { MethodContext, Traits } from './context.js';
import { sessionIn } from './session-metadata.js';

export type CalledReplica = Pick<
  ServiceBackend,
  'frontend' | 'queue' | 'view' | 'administration' | 'requestLimits' | 'voting'
>;

/** One call or stream on its way through the stages. It is also the origin of the requests that it makes to the replica. */
export interface Call extends MethodContext, Origin {
  readonly method: Traits & { readonly path: string };
  readonly client: object;
  /** Set when the client is identified. */
  user: string | undefined;
  /** The encoded request; empty for a bidirectional stream. */
  readonly message: Buffer;
  /** Names the only write of a unary call, so that a retry does not run it again; see request-name.ts. */
  readonly requestId: string | undefined;
  /** Of a write of the etcd API. `KVService` has the session in its requests. */
  readonly session: Session | undefined;
  /** See `groupKey`. */
  readonly sessionGroup: string | undefined;
  /** Whether the client would rather use another replica than one without a leader. */
  readonly requiresLeader: boolean;
  /** Undefined if this replica does not check the client. */
  readonly access: AccessControl | undefined;
  /** Use `rightsOf`, because Auth can be enabled and disabled during a call. */
  knownRights: Rights | undefined;
}

export const noMessage: Buffer = Buffer.alloc(0);

/** If an id or a start is missing where it is needed, the name is one that is refused. */
export function requestNameIn(metadata: MethodContext['metadata'], needsStart = false): string | undefined {
  const id = metadata.get(requestIdKey);
  const start = metadata.get(requestStartKey);
  return start === undefined && !needsStart ? id : requestName(id ?? '', start ?? '');
}

/** Reads the metadata that the stages need. */
export function callOf(
  method: Call['method'],
  access: AccessControl | undefined,
  context: MethodContext,
  message: Buffer,
  isStream: boolean,
): Call {
  const { metadata, connection, isPassedOn } = context;
  const clusterId = requestedCluster(metadata);
  const requestId = requestNameIn(metadata, method.needsStart);
  const session = method.takesSession === true ? sessionIn(metadata) : undefined;
  const isRepeatable = requestId !== undefined || session !== undefined;
  const requiresLeader = metadata.get('hasleader') === 'true';
  // A clerk names its cluster. Like a client with `hasleader` or a request id, it tries another replica by itself.
  const isPatient = method.isPatient === true && clusterId === undefined;
  const failsOver = isPassedOn === true || requiresLeader || isRepeatable;
  return {
    method,
    message,
    metadata,
    connection,
    signal: context.signal,
    intercept: context.intercept,
    beginWait: context.beginWait,
    isPassedOn,
    caller: context.caller,
    client: context.client ?? connection,
    user: context.user ?? '',
    inflow: context.inflow,
    deadline: context.deadline,
    clusterId,
    requestId: isStream ? undefined : requestId,
    session,
    sessionGroup: metadata.getBinary(groupKey)?.toString('utf8'),
    requiresLeader,
    // An open stream always waits, because `LeaderMonitor` decides when it ends.
    waitsForLeader: isPatient && (isStream || !failsOver),
    waitsForOutcome: isPatient && !isRepeatable,
    access,
    knownRights: undefined,
  };
}

/** A call of the replica itself, which needs no rights. */
export function internalCall(): Call {
  const context = { metadata: metadataOf({}), connection: {}, signal: new Cancellation() };
  const call = callOf({ path: '', permission: 'none' }, undefined, context, noMessage, false);
  return { ...call, user: undefined };
}

/** Returns undefined while every client may do everything. */
export const rightsOf = (call: Call): Rights | undefined =>
  call.access?.isOn === true ? (call.knownRights ??= call.access.rightsOf(call)) : undefined;

export const frontendFor = (call: Call, { frontend }: Pick<CalledReplica, 'frontend'>): Frontend =>
  call.intercept?.(frontend) ?? frontend;

/**
 * Resolves when the replica has applied everything that was acknowledged before. It needs no rights to keys. It takes a turn of the
 * replica, so that a renewal does not wait for the reads of its connection.
 */
export const barrier = (call: Call, replica: Pick<CalledReplica, 'frontend'>): Promise<unknown> =>
  frontendFor(call, replica).read(false, { ...call, user: undefined });
