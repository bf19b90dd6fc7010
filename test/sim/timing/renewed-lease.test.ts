import { expect } from 'chai';
import { Lease } from '../../../src/client/recipes/lease.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { FakeClock } from '../../support/fake-clock.js';

describe('A lease of a clerk', () => {
  it('is renewed three times in its time to live, until it is ended', async () => {
    const clock = new FakeClock();
    const renewedAtMs: number[] = [];
    const lease = new Lease('1', 3, {
      ...{ clock, requestedMs: 0, closing: new Cancellation() },
      renew: () => Promise.resolve(renewedAtMs.push(clock.now())),
      revoke: () => Promise.resolve(),
    });
    await clock.runUntil(() => clock.now() >= 5000, 10_000);
    expect(renewedAtMs).to.deep.equal([1000, 2000, 3000, 4000, 5000]);
    expect(lease.ended.aborted).to.equal(false);
    await lease.end();
    expect(clock.waiting).to.equal(0);
  });
});
