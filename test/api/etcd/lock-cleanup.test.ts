import { expect } from 'chai';
import { cleanupLimitBytes, LockCleanup } from '../../../src/api/etcd/lock-cleanup.js';
import type { Changed, ClaimChange } from '../../../src/api/etcd/lock-keys.js';
import { outcomeUnknown } from '../../../src/api/etcd/errors.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { StoreRefused } from '../../../src/state/read-view.js';
import { FakeClock, turns } from '../../support/fake-clock.js';

describe('the cleanup of locks', () => {
  let clock: FakeClock;
  let closing: Cancellation;
  let cleanup: LockCleanup;
  let failure: Error | undefined;
  let ended: (Changed | undefined)[];

  beforeEach(() => {
    clock = new FakeClock();
    closing = new Cancellation();
    failure = outcomeUnknown();
    ended = [];
    const change = () =>
      failure ? Promise.reject(failure) : Promise.resolve({ revision: 7, succeeded: true });
    cleanup = new LockCleanup({ change }, clock, closing);
  });

  const start = (change: ClaimChange = { key: 'key' }) =>
    void cleanup.change(change).then((changed) => ended.push(changed));
  async function pass(ms: number): Promise<void> {
    const endMs = clock.now() + ms;
    clock.timer(ms, () => undefined);
    await clock.runUntil(() => clock.now() >= endMs, ms);
  }

  it('outlasts a long outage', async () => {
    start();
    await pass(600_000);
    failure = undefined;
    await pass(1000);
    expect(ended).to.deep.equal([{ revision: 7, succeeded: true }]);
  });

  it('ends when the lease is gone', async () => {
    failure = new StoreRefused('lease-not-found');
    start();
    await turns();
    expect(ended).to.deep.equal([undefined]);
  });

  it('ends when the server closes', async () => {
    start();
    await pass(5000);
    closing.abort();
    await turns();
    expect(ended).to.deep.equal([undefined]);
    expect(clock.waiting).to.equal(0);
  });

  it('gives up the changes beyond its limit, and has room again after the outage', async () => {
    const key = 'k'.repeat(cleanupLimitBytes / 4);
    for (let outage = 0; outage < 2; outage += 1) {
      failure = outcomeUnknown();
      for (let count = 0; count < 5; count += 1) start({ key });
      await pass(5000);
      expect(ended.splice(0)).to.deep.equal([undefined, undefined]);
      failure = undefined;
      await pass(1000);
      expect(ended.splice(0)).to.have.length(3);
    }
  });
});
