import { expect } from 'chai';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { ReadExpired } from '../../../src/runtime/table.js';
import type { Sliced } from '../../../src/runtime/time-slices.js';
import { LeaseReads } from '../../../src/state/reads/lease-reads.js';
import { emptyStore } from '../../../src/state/mvcc/store.js';
import { FakeClock } from '../../support/fake-clock.js';

describe('Long reads of leases', () => {
  it('take no turn if they were cancelled while they waited', async () => {
    const clock = new FakeClock();
    const store = emptyStore({ historyBytes: 1e9, chunkBytes: 1000 });
    const reads = new LeaseReads(store, clock, () => store.backend.runningRead());
    function* work(): Sliced<void> {
      for (let step = 0; step < 2000; step += 1) yield;
    }
    const cancellation = new Cancellation();
    const errors: unknown[] = [];
    for (let count = 0; count < 20; count += 1)
      Promise.resolve(reads.run(work, cancellation)).catch((error: unknown) => errors.push(error));
    cancellation.abort();
    let turnCount = 0;
    clock.onFire = () => (turnCount += 1);
    let isDone = false;
    void Promise.resolve(reads.run(work)).then(() => (isDone = true));
    await clock.runUntil(() => isDone, 1000);
    expect(turnCount).to.equal(1);
    expect(errors.filter((error) => error instanceof ReadExpired)).to.have.lengthOf(20);
  });
});
