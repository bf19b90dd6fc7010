import { expect } from 'chai';
import { outcomeUnknown, refusalError } from '../../../src/api/etcd/errors.js';
import { LockCleanup } from '../../../src/api/etcd/lock-cleanup.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { StoreRefused } from '../../../src/state/reads/read-view.js';
import { FakeClock, turns } from '../../support/fake-clock.js';

const limitBytes = 4 * 2 ** 20;

describe('the cleanup of locks', () => {
  let clock: FakeClock;
  let closing: Cancellation;
  let cleanup: LockCleanup;
  let failure: Error | undefined;
  let ended: (string | undefined)[];

  beforeEach(() => {
    clock = new FakeClock();
    closing = new Cancellation();
    failure = outcomeUnknown();
    ended = [];
    cleanup = new LockCleanup(clock, closing, limitBytes);
  });

  function start(bytes = 10, mayPersist = true): void {
    const attempt = () => (failure ? Promise.reject(failure) : Promise.resolve('done'));
    const step = { bytes, attempt, mayPersist: () => Promise.resolve(mayPersist) };
    void cleanup.run(step).then((result) => ended.push(result));
  }

  async function pass(ms: number): Promise<void> {
    const endMs = clock.now() + ms;
    clock.timer(ms, () => undefined);
    await clock.runUntil(() => clock.now() >= endMs, ms);
  }

  it('outlasts a long outage only where it may persist', async () => {
    start();
    start(10, false);
    await pass(600_000);
    failure = undefined;
    await pass(1000);
    expect(ended).to.deep.equal([undefined, 'done']);
  });

  for (const refusal of ['lease-not-found', 'permission-denied', 'no-space', 'not-available'] as const)
    it(`ends at the refusal ${refusal}, also of another group`, async () => {
      for (failure of [new StoreRefused(refusal), refusalError(refusal)]) start();
      await turns();
      expect(ended).to.deep.equal([undefined, undefined]);
    });

  it('ends when the server closes', async () => {
    start();
    await pass(5000);
    closing.abort();
    await turns();
    expect(ended).to.deep.equal([undefined]);
    expect(clock.waiting).to.equal(0);
  });

  it('gives up the steps beyond its limit, and has room again after the outage', async () => {
    for (let outage = 0; outage < 2; outage += 1) {
      failure = outcomeUnknown();
      for (let count = 0; count < 5; count += 1) start(limitBytes / 8);
      await pass(5000);
      expect(ended.splice(0)).to.deep.equal([undefined, undefined]);
      failure = undefined;
      await pass(1000);
      expect(ended.splice(0)).to.have.length(3);
    }
  });
});
