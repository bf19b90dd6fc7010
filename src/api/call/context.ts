import type { FlowControl, MessageInParts, RequestMetadata } from '../../grpc-server/call.js';
import type { Origin } from '../../replica/queue/origin.js';
import type { Frontend } from '../../replica/requests/proposal.js';
import type { UpgradePhase } from '../../replica/membership/closed-phase.js';
import type { Caller } from '../../replicated-log/authors-wire.js';
import type { Streamed } from '../../rpc/handlers.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { LeaderMonitor } from './leader-monitor.js';

/** What a method knows of its call, whichever transport has received it. */
export interface MethodContext extends Pick<Origin, 'user' | 'client' | 'inflow' | 'deadline'> {
  readonly metadata: RequestMetadata;
  /** Identifies the client, for its certificate and so that clients take turns under load. */
  readonly connection: object;
  /** Aborts when the client cancels or disconnects, or the deadline expires. */
  readonly signal: CancelSignal;
  /** A replica of another group has received the call, and has checked the rights unless `isAnonymous`. */
  readonly isPassedOn?: boolean | undefined;
  /** The client, as that replica has identified it. Use `callerOf`. */
  readonly caller?: Caller | undefined;
  /** That replica has not applied `AuthEnable`, so it has checked nothing. */
  readonly isAnonymous?: boolean;
  /** Wraps the requests that the call makes to the replica, for tracing. */
  readonly intercept?: ((frontend: Frontend) => Frontend) | undefined;
  /** Stops the clock of the call for the metrics, and returns a function that starts it again. See `untimed`. */
  readonly beginWait?: (() => () => void) | undefined;
}

export interface StreamContext extends MethodContext {
  /** Ends the stream after the responses that were already sent. */
  readonly end: (error?: unknown) => void;
  /** Undefined if the transport has no flow control. */
  readonly flow?: FlowControl;
}

/** Encodes a response. The transport calls it when the client can receive the bytes, so a slow client holds no copy of its values. */
export type Encode = () => Uint8Array;

/** The same for a bidirectional stream. */
export type EncodeStreamed = () => Streamed;

/** The response of a unary method. */
export type Reply = Uint8Array | MessageInParts | Encode;

/** A response up to this length is sent in one piece, which is faster. */
const shortResponseBytes = 16 * 1024;

function* partsFrom(first: IteratorResult<Uint8Array>, rest: Iterator<Uint8Array>): Generator<Uint8Array> {
  if (first.done === true) return;
  yield first.value;
  yield* { [Symbol.iterator]: () => rest };
}

/** Takes the first part at once, so that a response that has lost its values fails before it begins. */
function begun({ length, parts }: MessageInParts): MessageInParts {
  const iterator = parts[Symbol.iterator]();
  return { length, parts: partsFrom(iterator.next(), iterator) };
}

export function encodeReply(reply: Reply): Uint8Array | MessageInParts {
  if (reply instanceof Uint8Array) return reply;
  if (typeof reply === 'function') return reply();
  if (reply.length <= shortResponseBytes) return Buffer.concat([...reply.parts], reply.length);
  return 'arrival' in reply ? reply : begun(reply);
}

/** About the length of a response, or 0 if a function encodes a short one. */
export function expectedBytesOf(reply: Reply): number {
  if (typeof reply !== 'function') return reply.length;
  return 'valueBytes' in reply ? Number(reply.valueBytes) : 0;
}

/**
 * What a client needs if access control is enabled:
 * - `none`: not even credentials
 * - `user`: the credentials of any user
 * - `admin`: the role `root`
 * - `keys`: credentials, and rights to the keys of each request, which its task declares
 */
export type Permission = 'none' | 'user' | 'admin' | 'keys';

/**
 * When a call is checked again, because the state that admitted it can be behind (R23):
 * - `by-task`: each read is checked after its barrier, and each write has a fence. The default for `keys`
 * - `before-response`: for a method that changes nothing, and can work without a majority. The default for `user`
 * - `after-barrier`: the handler runs after a barrier of its own. The default for `admin`
 */
export type Recheck = 'by-task' | 'before-response' | 'after-barrier';

/** What several methods have in common. */
export interface Traits {
  readonly permission: Permission;
  readonly recheck?: Recheck;
  /** Whether the barrier of `after-barrier` waits for an election. Default: the call is rejected as not executed. */
  readonly waitsForLeader?: boolean;
  /** Whether the requests of a call wait for an election and for their outcome, as etcd's clients expect. */
  readonly isPatient?: boolean;
  /** Without it, the metadata `synod-session` is ignored. Only a method with one write can have it. */
  readonly takesSession?: boolean;
  /** Whether a write without a request id and a start is refused. Its client relies on them, and a proxy may have dropped them. */
  readonly needsStart?: boolean;
  /** Whether anybody may call it at a replica that refuses all clients, because it gives the reason. */
  readonly explainsRefusal?: boolean;
  /** Whether a stream reports an expired token in the response to a later request, and stays open. */
  readonly outlastsToken?: boolean;
  /** Without it, the method also works while the replica is closed for an upgrade. */
  readonly phase?: UpgradePhase | undefined;
  /** Without it, the metadata `hasleader` is ignored. */
  readonly leader?: LeaderMonitor;
  /** Default: the limit of the server. */
  readonly receiveLimitBytes?: number;
  /** Whether each unary response names the leader, if that is another replica. */
  readonly namesLeader?: boolean;
  /** Translates the error that ends a call. */
  readonly toError?: (error: unknown) => unknown;
}
