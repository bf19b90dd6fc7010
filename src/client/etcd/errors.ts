/** etcd's errors have only a code and a text. These functions give them the reasons by which a clerk decides on a retry. */
import { CallError, toCallError, type CallErrorDetails } from '../../rpc/call-error.js';
import { retryDecision } from '../calls/retry-policy.js';

const notProposed = { code: 'UNAVAILABLE', reason: 'NOT_PROPOSED' } as const;

/** Each of these errors proves that the request has changed nothing. */
const knownErrors: readonly (readonly [RegExp, Partial<CallErrorDetails>])[] = [
  [
    /^etcdserver: (no leader|not capable|rpc not supported for learner)$|^raft proposal dropped$/,
    notProposed,
  ],
  [/^etcdserver: too many requests$/, { reason: 'QUEUE_FULL', retryAfterMs: 100 }],
  [/^etcdserver: key not found$/, { reason: 'KEY_NOT_FOUND' }],
  [/requested lease not found$/, { reason: 'LEASE_NOT_FOUND' }],
  [/required revision has been compacted$/, { reason: 'REVISION_COMPACTED' }],
  [/required revision is a future revision$/, { reason: 'REVISION_IN_FUTURE' }],
  [/request is too large$|^grpc: received message larger/, { reason: 'REQUEST_TOO_LARGE' }],
  [/permission denied$/, { reason: 'ACCESS_DENIED' }],
  [/invalid auth token$|user name is empty$/, { reason: 'INVALID_CREDENTIALS' }],
];

export function fromEtcdError(cause: unknown): CallError {
  const error = toCallError(cause);
  const { code, reason, message } = error;
  if (reason !== 'UNKNOWN') return error;
  const [, details] = knownErrors.find(([text]) => text.test(message)) ?? [];
  if (details !== undefined) return new CallError({ code, reason, message, ...details });
  // etcd can apply the write that exceeds its quota; see `canFollowExecution`.
  if (message.endsWith('database space exceeded'))
    return new CallError({ code: 'UNKNOWN', reason: 'QUOTA_EXCEEDED', message });
  if (code === 'INVALID_ARGUMENT') return new CallError({ code, reason: 'BAD_REQUEST', message });
  // etcd has no code for errors such as "context deadline exceeded" and "raft: stopped".
  return code === 'UNKNOWN' ? new CallError({ code: 'UNAVAILABLE', reason, message }) : error;
}

export function leavesOutcomeOpen(error: CallError): boolean {
  const decision = retryDecision(error);
  return 'executed' in decision && decision.executed === 'unknown';
}

export const notExecuted = (message: string): CallError => new CallError({ ...notProposed, message });

/** Rethrows the error of a step that precedes a write, so that it does not count as an unknown outcome. */
export function throwNotExecuted(cause: unknown): never {
  const error = toCallError(cause);
  if (!leavesOutcomeOpen(error)) throw error;
  const code = error.code === 'DEADLINE_EXCEEDED' ? error.code : 'UNAVAILABLE';
  throw new CallError({ code, reason: 'NOT_PROPOSED', message: error.message });
}

/** Ends a call without a retry. */
export const notRepeatable = (problem: string): CallError =>
  new CallError({
    code: 'UNKNOWN',
    reason: 'OUTCOME_UNKNOWN',
    message: `the outcome of the write is unknown (${problem}); it is not sent again, because etcd could execute it twice`,
  });
