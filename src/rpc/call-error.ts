import { errorMessage, RequestFailure } from '../runtime/errors.js';

/** The gRPC status codes that Synod returns or handles. */
export type CallCode =
  | 'CANCELLED'
  | 'INVALID_ARGUMENT'
  | 'UNAUTHENTICATED'
  | 'PERMISSION_DENIED'
  | 'DEADLINE_EXCEEDED'
  | 'NOT_FOUND'
  | 'OUT_OF_RANGE'
  | 'RESOURCE_EXHAUSTED'
  | 'FAILED_PRECONDITION'
  | 'UNIMPLEMENTED'
  | 'INTERNAL'
  | 'UNAVAILABLE'
  | 'UNKNOWN';

/** `ErrorInfo.reason`: the machine-readable cause, more specific than the status code. */
export type CallReason =
  | 'BAD_REQUEST'
  | 'SESSION_NEVER_ISSUED'
  | 'SEQUENCE_OUTSIDE_WINDOW'
  | 'SEQUENCE_REUSED'
  | 'SESSION_EXPIRED'
  | 'REQUEST_ID_REUSED'
  | 'REQUEST_EXPIRED'
  | 'RESPONSE_LOST'
  | 'START_IN_FUTURE'
  | 'ALREADY_ACKNOWLEDGED'
  | 'VALUE_LIMIT'
  | 'REQUEST_TOO_LARGE'
  | 'NOT_TEXT'
  | 'NOT_PROPOSED'
  | 'OUTCOME_UNKNOWN'
  | 'QUEUE_FULL'
  | 'REPLIES_FULL'
  | 'PEER_REFUSED'
  | 'WRONG_RECEIVER'
  | 'CHANGED_INCARNATION'
  | 'DISK_FULL'
  | 'QUOTA_EXCEEDED'
  | 'WRONG_CLUSTER'
  | 'INVALID_CREDENTIALS'
  | 'ACCESS_DENIED'
  | 'RIGHTS_CHANGED'
  | 'KEY_NOT_FOUND'
  | 'LEASE_NOT_FOUND'
  | 'LEASE_EXISTS'
  | 'REVISION_COMPACTED'
  | 'REVISION_IN_FUTURE'
  | 'NOT_AVAILABLE'
  | 'MEMBERS_REFUSED'
  | 'MEMBERS_NOT_READY'
  | 'MEMBER_REMOVED'
  | 'NOT_HERE'
  | 'SEVERAL_UNITS'
  | 'SEVERAL_GROUPS'
  | 'SHARDS_REFUSED'
  | 'UNKNOWN_ORIGIN'
  | 'UNKNOWN';

export interface CallErrorDetails {
  readonly code: CallCode;
  readonly reason: CallReason;
  readonly message: string;
  /** Trailer `synod-retry-after-ms`. RESOURCE_EXHAUSTED is retryable only with this trailer. */
  readonly retryAfterMs?: number;
  /** Trailer `synod-leader`: the address of the leader. */
  readonly leader?: string;
  /** Trailer `synod-cluster-bin`: the cluster of a replica that refused a request for another one. */
  readonly clusterId?: string;
  /** Trailer `synod-held-prefix-bin`: the prefix whose write rate has rejected the call, as a binary string. */
  readonly heldPrefix?: string;
}

/** The error of a failed call, in servers and in clients. */
export class CallError extends RequestFailure {
  readonly code: CallCode;
  readonly reason: CallReason;
  readonly retryAfterMs: number | undefined;
  readonly leader: string | undefined;
  readonly clusterId: string | undefined;
  readonly heldPrefix: string | undefined;

  constructor(details: CallErrorDetails) {
    super(details.message);
    this.name = 'CallError';
    this.code = details.code;
    this.reason = details.reason;
    this.retryAfterMs = details.retryAfterMs;
    this.leader = details.leader;
    this.clusterId = details.clusterId;
    this.heldPrefix = details.heldPrefix;
  }
}

/** Converts a caught value into the error that the client receives. */
export function toCallError(cause: unknown): CallError {
  if (cause instanceof CallError) return cause;
  return new CallError({
    code: 'INTERNAL',
    reason: 'UNKNOWN',
    message: `internal error: ${errorMessage(cause)}`,
  });
}

export const clientCancelled = (): CallError =>
  new CallError({
    code: 'CANCELLED',
    reason: 'UNKNOWN',
    message: 'the client cancelled the stream or disconnected',
  });

/** An error that reaches the client as it is, whichever API it has called. */
export class FinalError extends CallError {}

export const noResponseWithin = (timeoutMs: number): CallError =>
  new CallError({
    code: 'DEADLINE_EXCEEDED',
    reason: 'UNKNOWN',
    message: `no response within ${Math.round(timeoutMs)} ms`,
  });
