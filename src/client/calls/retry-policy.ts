import type { CallError } from '../../rpc/call-error.js';
import type { Random } from '../../runtime/random.js';

/** Whether a failed attempt may have executed. */
export type Executed = 'no' | 'unknown';

/** Reaction to a failed attempt. */
export type RetryDecision =
  /** A retry would fail too. */
  | { readonly kind: 'final' }
  /** A retry would fail too, and no other attempt has executed: the refusal is the recorded result of this write (R8). */
  | { readonly kind: 'recorded' }
  | { readonly kind: 'next-replica'; readonly executed: Executed }
  | { readonly kind: 'other-replica'; readonly address: string; readonly executed: Executed }
  | { readonly kind: 'wait'; readonly ms: number; readonly executed: Executed }
  /** The store has no such session. */
  | { readonly kind: 'session-expired' };

/** A failure after which the same request may succeed. */
export type RetryableFailure = Extract<RetryDecision, { readonly executed: Executed }>;

export type FinalFailure = Exclude<RetryDecision, RetryableFailure>;

/** @param earlier the outcome of the earlier attempts of the call */
export function retryDecision(
  { code, reason, retryAfterMs, leader }: CallError,
  earlier: Executed = 'no',
): RetryDecision {
  switch (code) {
    case 'FAILED_PRECONDITION':
      if (reason === 'VALUE_LIMIT' || reason === 'NOT_TEXT' || reason === 'NOT_HERE')
        return { kind: 'recorded' };
      if (reason === 'WRONG_CLUSTER') return { kind: 'next-replica', executed: 'no' };
      return reason === 'SESSION_EXPIRED' ? { kind: 'session-expired' } : { kind: 'final' };
    case 'RESOURCE_EXHAUSTED':
      if (reason === 'QUOTA_EXCEEDED') return { kind: 'recorded' };
      // Other replicas may have disk space.
      if (reason === 'DISK_FULL') return { kind: 'next-replica', executed: 'no' };
      // The recorded replies that exhaust the limit may include the reply of an earlier attempt.
      return retryAfterMs === undefined
        ? { kind: 'final' }
        : { kind: 'wait', ms: retryAfterMs, executed: reason === 'REPLIES_FULL' ? 'unknown' : 'no' };
    case 'UNAVAILABLE': {
      const executed = reason === 'NOT_PROPOSED' ? 'no' : 'unknown';
      return leader === undefined
        ? { kind: 'next-replica', executed }
        : { kind: 'other-replica', address: leader, executed };
    }
    case 'DEADLINE_EXCEEDED':
      return { kind: 'next-replica', executed: reason === 'NOT_PROPOSED' ? 'no' : 'unknown' };
    case 'CANCELLED':
    case 'INTERNAL':
      return { kind: 'next-replica', executed: 'unknown' };
    case 'INVALID_ARGUMENT':
      return reason === 'SESSION_NEVER_ISSUED' ? { kind: 'session-expired' } : { kind: 'final' };
    case 'NOT_FOUND':
      // A write in doubt must stay with its group, which a relay with an older map does not know yet.
      return reason === 'WRONG_CLUSTER' && earlier === 'unknown'
        ? { kind: 'next-replica', executed: 'no' }
        : { kind: 'final' };
    case 'UNAUTHENTICATED':
    case 'PERMISSION_DENIED':
    case 'OUT_OF_RANGE':
    case 'UNIMPLEMENTED':
    case 'UNKNOWN':
      return { kind: 'final' };
  }
}

/** Only its message distinguishes this error of grpc-js from the limits of a replica. */
export const isResponseTooLarge = (error: unknown): boolean =>
  error instanceof Error && error.message.startsWith('Received message larger than max');

/**
 * Whether the request may have run despite a final error: it took etcd over its quota, a proxy has failed, the response was too large
 * or is gone, or the stream was reset with ENHANCE_YOUR_CALM.
 */
export const canFollowExecution = (error: CallError): boolean =>
  (error.code === 'UNKNOWN' && (error.reason === 'QUOTA_EXCEEDED' || error.reason === 'UNKNOWN')) ||
  error.reason === 'RESPONSE_LOST' ||
  isResponseTooLarge(error) ||
  error.message.startsWith('Bandwidth exhausted');

const firstBackoffMs = 20;
const backoffLimitMs = 200;

/**
 * Exponential backoff from 20 to 200 ms after the `round`th failed round, from 1. Random jitter of up to half the time
 * spreads the retries of clients that failed together.
 */
export const backoffMs = (round: number, random: Random): number =>
  random.between(0.5, 1) * Math.min(firstBackoffMs * 2 ** (round - 1), backoffLimitMs);

/** Adds up to 50% of random jitter to the wait that a replica requested. */
export const retryAfterMs = (ms: number, random: Random): number => ms * random.between(1, 1.5);
