import { expect } from 'chai';
import type { WatchRecord } from '../../../src/check/versioned/history.js';
import { LeaseRecorder, type ClockErrors } from '../../../src/check/versioned/leases.js';
import type { StoreRule } from '../../../src/check/versioned/violation.js';
import { Entry, type StoreConnection } from '../../../src/client/store/requests.js';

const exact: ClockErrors = { drift: 0, jumpsMs: 0 };
const always = { beginMs: 0, endMs: Infinity };
const limits = { timeoutMs: 1000 };
type Changes = WatchRecord['changes'];

const put = (at: number, key: string, revision: number): Changes[number] => ({
  at,
  change: {
    kind: 'put',
    entry: new Entry({ key, bytes: Buffer.alloc(0), revision, createRevision: revision, version: 1 }),
    previous: undefined,
  },
});
const deleted = (at: number, key: string, revision: number): Changes[number] => ({
  at,
  change: { kind: 'delete', key, revision, previous: undefined },
});

const store = {
  grantLease: (ttlSeconds: number) => Promise.resolve(String(ttlSeconds)),
  renewLease: () => Promise.resolve(true),
  revokeLease: () => Promise.resolve(),
} as unknown as StoreConnection;

describe('the checker of leases and locks', () => {
  let nowMs: number;
  let recorder: LeaseRecorder;
  let observed: StoreConnection;
  const check = (changes: Changes, clocks = exact): StoreRule | undefined =>
    recorder.check(changes, clocks, always)?.rule;

  beforeEach(async () => {
    nowMs = 100;
    recorder = new LeaseRecorder({ now: () => nowMs });
    observed = recorder.observe(store);
    // Each lease has its time to live in seconds as its id.
    await observed.grantLease(1, limits);
    await observed.grantLease(2, limits);
  });

  it('refuses a lease that ends before its time, counted from the last renewal', async () => {
    const endsAt = (at: number) => [put(100, 'k/1', 2), deleted(at, 'k/1', 3)];
    expect(check(endsAt(1100))).to.equal(undefined);
    expect(check(endsAt(1099))).to.equal('a lease does not end early');
    expect(check(endsAt(1010), { drift: 0.1, jumpsMs: 0 })).to.equal(undefined);
    expect(check(endsAt(500), { drift: 0, jumpsMs: 600 })).to.equal(undefined);
    nowMs = 900;
    await observed.renewLease('1', limits);
    expect(check(endsAt(1100))).to.equal('a lease does not end early');
    expect(check(endsAt(1900))).to.equal(undefined);
    nowMs = 1000;
    await observed.revokeLease('1', limits);
    expect(check(endsAt(1100))).to.equal(undefined);
  });

  it('counts a repeated grant from its first copy', async () => {
    const options = { ...limits, requestId: 'r' };
    await observed.grantLease(3, options);
    nowMs = 2000;
    await observed.grantLease(3, options);
    expect(check([put(100, 'k/3', 2), deleted(3100, 'k/3', 3)])).to.equal(undefined);
  });

  const held = [put(100, 'l/1', 2), put(200, 'l/2', 3), deleted(1200, 'l/1', 4)];

  it('refuses a lock that another client still has', () => {
    nowMs = 1199;
    recorder.acquired({ client: 'b', calledAt: 150, fence: 3 });
    expect(check(held)).to.equal('a lock has one holder');
    recorder = new LeaseRecorder({ now: () => 1200 });
    recorder.acquired({ client: 'b', calledAt: 150, fence: 3 });
    expect(check(held)).to.equal(undefined);
  });

  it('refuses a lock whose lease ended before it was free', () => {
    nowMs = 9000;
    recorder.acquired({ client: 'b', calledAt: 150, fence: 3 });
    const changes = [
      put(100, 'l/1', 2),
      put(200, 'l/2', 3),
      deleted(2200, 'l/2', 4),
      deleted(2300, 'l/1', 5),
    ];
    expect(check(changes)).to.equal('a lock has one holder');
  });

  it('refuses fencing numbers that return', () => {
    nowMs = 1300;
    recorder.acquired({ client: 'b', calledAt: 150, fence: 3 });
    nowMs = 1500;
    recorder.acquired({ client: 'a', calledAt: 1400, fence: 2 });
    expect(check(held)).to.equal('a lock has one holder');
  });
});
