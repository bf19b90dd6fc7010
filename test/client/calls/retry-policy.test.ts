import { expect } from 'chai';
import { retryDecision, type RetryDecision } from '../../../src/client/calls/retry-policy.js';
import type { CallErrorDetails } from '../../../src/rpc/call-error.js';
import { callError } from '../fake-store.js';

type Case = readonly [details: Partial<CallErrorDetails>, decision: RetryDecision];

const table: readonly Case[] = [
  [{ code: 'INVALID_ARGUMENT', reason: 'BAD_REQUEST' }, { kind: 'final' }],
  [
    { code: 'FAILED_PRECONDITION', reason: 'WRONG_CLUSTER' },
    { kind: 'next-replica', executed: 'no' },
  ],
  [{ code: 'INVALID_ARGUMENT', reason: 'SESSION_NEVER_ISSUED' }, { kind: 'session-expired' }],
  [{ code: 'INVALID_ARGUMENT', reason: 'SEQUENCE_REUSED' }, { kind: 'final' }],
  [{ code: 'INVALID_ARGUMENT', reason: 'SEQUENCE_OUTSIDE_WINDOW' }, { kind: 'final' }],
  [{ code: 'FAILED_PRECONDITION', reason: 'SESSION_EXPIRED' }, { kind: 'session-expired' }],
  [{ code: 'FAILED_PRECONDITION', reason: 'ALREADY_ACKNOWLEDGED' }, { kind: 'final' }],
  [{ code: 'FAILED_PRECONDITION', reason: 'VALUE_LIMIT' }, { kind: 'recorded' }],
  [{ code: 'FAILED_PRECONDITION', reason: 'NOT_TEXT' }, { kind: 'recorded' }],
  [
    { code: 'UNAVAILABLE', reason: 'NOT_PROPOSED' },
    { kind: 'next-replica', executed: 'no' },
  ],
  [
    { code: 'UNAVAILABLE', reason: 'NOT_PROPOSED', leader: 'there' },
    { kind: 'other-replica', address: 'there', executed: 'no' },
  ],
  [
    { code: 'UNAVAILABLE', reason: 'OUTCOME_UNKNOWN' },
    { kind: 'next-replica', executed: 'unknown' },
  ],
  [
    { code: 'UNAVAILABLE', reason: 'UNKNOWN' },
    { kind: 'next-replica', executed: 'unknown' },
  ],
  [{ code: 'DEADLINE_EXCEEDED' }, { kind: 'next-replica', executed: 'unknown' }],
  [{ code: 'INTERNAL' }, { kind: 'next-replica', executed: 'unknown' }],
  [{ code: 'CANCELLED' }, { kind: 'next-replica', executed: 'unknown' }],
  [
    { code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: 50 },
    { kind: 'wait', ms: 50, executed: 'no' },
  ],
  [
    { code: 'RESOURCE_EXHAUSTED', reason: 'REPLIES_FULL', retryAfterMs: 50 },
    { kind: 'wait', ms: 50, executed: 'unknown' },
  ],
  [
    { code: 'RESOURCE_EXHAUSTED', reason: 'DISK_FULL', retryAfterMs: 500 },
    { kind: 'next-replica', executed: 'no' },
  ],
  [{ code: 'RESOURCE_EXHAUSTED', reason: 'UNKNOWN' }, { kind: 'final' }],
  [{ code: 'UNIMPLEMENTED' }, { kind: 'final' }],
  [{ code: 'UNAUTHENTICATED' }, { kind: 'final' }],
  [{ code: 'PERMISSION_DENIED' }, { kind: 'final' }],
  [{ code: 'NOT_FOUND' }, { kind: 'final' }],
  [{ code: 'UNKNOWN' }, { kind: 'final' }],
];

describe('retryDecision', () => {
  for (const [details, decision] of table) {
    const { code, reason, retryAfterMs, leader } = details;
    const trailers = `${retryAfterMs === undefined ? '' : ' with retry-after'}${leader === undefined ? '' : ' with a leader'}`;
    it(`${code} ${reason ?? ''}${trailers}: ${JSON.stringify(decision)}`, () => {
      expect(retryDecision(callError(details))).to.deep.equal(decision);
    });
  }
});
