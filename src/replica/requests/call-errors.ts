import type { RecordedRefusal, Result, SessionRefusal } from '../../state/operation.js';
import { LogError, type LogFailure, type RefusalReason } from '../../replicated-log/errors.js';
import { CallError, type CallErrorDetails } from '../../rpc/call-error.js';

/** Hint for retries after a full queue. */
const retryAfterMs = 50;
/** Hint for retries after a full disk: the log checks for free space at this interval. */
const diskRetryAfterMs = 500;
/** Hint for retries after a full table of request ids, whose oldest ones leave about once a second. */
const requestsRetryAfterMs = 250;

type Refusal = SessionRefusal | RecordedRefusal;

const refusalDetails: Record<Refusal, Omit<CallErrorDetails, 'message'>> = {
  'value-limit': { code: 'FAILED_PRECONDITION', reason: 'VALUE_LIMIT' },
  'not-text': { code: 'FAILED_PRECONDITION', reason: 'NOT_TEXT' },
  'request-id-reused': { code: 'INVALID_ARGUMENT', reason: 'REQUEST_ID_REUSED' },
  'request-expired': { code: 'FAILED_PRECONDITION', reason: 'REQUEST_EXPIRED' },
  'response-lost': { code: 'FAILED_PRECONDITION', reason: 'RESPONSE_LOST' },
  'requests-full': { code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: requestsRetryAfterMs },
  'no-space': { code: 'RESOURCE_EXHAUSTED', reason: 'QUOTA_EXCEEDED' },
  'not-here': { code: 'FAILED_PRECONDITION', reason: 'NOT_HERE' },
  'never-issued': { code: 'INVALID_ARGUMENT', reason: 'SESSION_NEVER_ISSUED' },
  expired: { code: 'FAILED_PRECONDITION', reason: 'SESSION_EXPIRED' },
  'already-acknowledged': { code: 'FAILED_PRECONDITION', reason: 'ALREADY_ACKNOWLEDGED' },
  'sequence-reused': { code: 'INVALID_ARGUMENT', reason: 'SEQUENCE_REUSED' },
  'rights-changed': { code: 'UNAVAILABLE', reason: 'RIGHTS_CHANGED' },
  postponed: { code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs },
  'replies-full': { code: 'RESOURCE_EXHAUSTED', reason: 'REPLIES_FULL', retryAfterMs },
};

const logRefusalDetails: Record<RefusalReason, Omit<CallErrorDetails, 'message'>> = {
  'queue-full': { code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs },
  'no-space': { code: 'RESOURCE_EXHAUSTED', reason: 'DISK_FULL', retryAfterMs: diskRetryAfterMs },
  'command-too-large': { code: 'INVALID_ARGUMENT', reason: 'REQUEST_TOO_LARGE' },
};

const failureDetails = (failure: LogFailure): Omit<CallErrorDetails, 'message'> => {
  switch (failure.kind) {
    case 'not-leader': {
      const leader = failure.hint === undefined ? {} : { leader: failure.hint };
      return { code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', ...leader };
    }
    case 'refused':
      return logRefusalDetails[failure.reason];
    case 'cancelled':
    case 'closed':
      return { code: 'UNAVAILABLE', reason: 'NOT_PROPOSED' };
    case 'outcome-unknown':
      return { code: 'UNAVAILABLE', reason: 'OUTCOME_UNKNOWN' };
  }
};

/** The call error for a refusal by the key/value store. */
export const refusalError = (refusal: Refusal, message: string): CallError =>
  new CallError({ ...refusalDetails[refusal], message });

/** Translates a LogError into a CallError; returns any other error unchanged. */
export const logCallError = (error: unknown): unknown =>
  error instanceof LogError
    ? new CallError({ ...failureDetails(error.failure), message: error.message })
    : error;

/**
 * Changes the code of an unknown outcome for a write without a session and a request id. Retry policies of gRPC repeat UNAVAILABLE by its code
 * alone, which could execute such a write twice.
 */
export const sessionlessWriteError = (error: unknown): unknown =>
  error instanceof LogError && error.failure.kind === 'outcome-unknown'
    ? new CallError({
        code: 'DEADLINE_EXCEEDED',
        reason: 'OUTCOME_UNKNOWN',
        message:
          'outcome unknown: the write was proposed but is not known to be decided. Without a session, a retry may execute it again',
      })
    : error;

export const invalidArgument = (
  reason: 'BAD_REQUEST' | 'SEQUENCE_OUTSIDE_WINDOW',
  message: string,
): CallError => new CallError({ code: 'INVALID_ARGUMENT', reason, message });

export const notRemembered = (): CallError =>
  new CallError({
    code: 'UNIMPLEMENTED',
    reason: 'NOT_AVAILABLE',
    message:
      'not executed: the state version of the cluster does not record request ids, or their start, so a retry would execute the write again; use a session, or a voting engine',
  });

export const startInFuture = (aheadMs: number): CallError =>
  new CallError({
    code: 'FAILED_PRECONDITION',
    reason: 'START_IN_FUTURE',
    message: `not executed: the start of the call is ${Math.round(aheadMs / 1000)} s ahead of the clocks of the replicas; check the clock of the client, and \`synod status\``,
  });

export const tooEarly = (): CallError =>
  refusalError(
    'requests-full',
    'not executed: the table of request ids is nearly full, and the start of the call is in the future; retry',
  );

/** This lasts only for the first moments of a replica, so a request that waits for a leader also waits for it. */
export const clocksUnknown = (): LogError =>
  new LogError({
    kind: 'not-leader',
    hint: undefined,
    detail: 'not executed: this replica has not reached a majority yet',
  });

export const responseLost = (): CallError =>
  refusalError(
    'response-lost',
    'outcome unknown: an earlier attempt was applied, but the store no longer has its response. It was not executed again',
  );

export const outsideCluster = (absence: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', message: `not executed: ${absence}` });

export const wrongCluster = (own: string, requested: string): CallError =>
  new CallError({
    code: 'FAILED_PRECONDITION',
    reason: 'WRONG_CLUSTER',
    message: `this replica belongs to cluster ${own}, but the client uses cluster ${requested || '(none yet)'}`,
    clusterId: own,
  });

/** Returns the result. @throws CallError if it is a refusal */
export function throwIfRefused(result: Result): Result {
  if (result.kind !== 'refused') return result;
  throw result.refusal === 'response-lost' ? responseLost() : refusalError(result.refusal, result.detail);
}

export const diskHangs = (): CallError =>
  new CallError({
    code: 'UNAVAILABLE',
    reason: 'NOT_PROPOSED',
    message: 'not executed: the disk of this replica hangs. Try another replica',
  });

export const leavingCluster = (): CallError =>
  new CallError({
    code: 'UNAVAILABLE',
    reason: 'NOT_PROPOSED',
    message: 'not executed: this replica is leaving the cluster',
  });
