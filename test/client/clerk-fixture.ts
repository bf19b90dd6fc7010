import { BaseClerk } from '../../src/client/base-clerk.js';
import { inOneCluster } from '../../src/client/endpoints/cluster-binding.js';
import { RoundRobinSelector } from '../../src/client/endpoints/round-robin-selector.js';
import { seededRandom } from '../../src/runtime/random.js';
import { FakeClock, turns } from '../support/fake-clock.js';
import { FakeEndpoint } from './fake-store.js';

export const attemptTimeoutMs = 1000;

/** A clerk with fake endpoints and a fake clock. */
export interface ClerkFixture extends TimeControl {
  readonly clerk: BaseClerk;
  readonly clock: FakeClock;
  readonly endpoints: readonly FakeEndpoint[];
  /** The endpoint of the first attempt. */
  readonly first: FakeEndpoint;
}

export interface TimeControl {
  /** Advances the clock in steps of 5 ms and runs all pending callbacks. */
  readonly pass: (ms: number) => Promise<void>;
  /** Advances the clock until a call has ended. */
  readonly finish: <Value>(call: Promise<Value>) => Promise<Value>;
}

const stepMs = 5;
const finishLimitMs = 60_000;

export function clerkFixture(endpointCount: number, sequenceWindow = 1024): ClerkFixture {
  const clock = new FakeClock();
  let issued = 0;
  const endpoints = Array.from(
    { length: endpointCount },
    (_, index) => new FakeEndpoint(`endpoint-${index}`, clock, () => (issued += 1)),
  );
  const clerk = new BaseClerk({
    selector: new RoundRobinSelector(inOneCluster(endpoints, clock), seededRandom(1)),
    attemptTimeoutMs,
    sequenceWindow,
    clock,
  });
  return { clerk, clock, endpoints, first: endpoints[0]!, ...timeControl(clock) };
}

export function timeControl(clock: FakeClock): TimeControl {
  const pass = async (ms: number) => {
    await turns();
    for (let passed = 0; passed < ms; passed += stepMs) {
      clock.advance(Math.min(stepMs, ms - passed));
      await turns();
    }
  };
  const finish = async <Value>(call: Promise<Value>) => {
    const watched = new Watched(call);
    for (let passed = 0; watched.outcome === 'pending'; passed += stepMs) {
      if (passed > finishLimitMs) throw new Error(`the call has not ended after ${finishLimitMs} ms`);
      await pass(stepMs);
    }
    return call;
  };
  return { pass, finish };
}

/** A call whose outcome can be read synchronously. */
export class Watched<Value> {
  outcome: 'pending' | 'resolved' | 'rejected' = 'pending';

  constructor(readonly promise: Promise<Value>) {
    promise.then(
      () => (this.outcome = 'resolved'),
      () => (this.outcome = 'rejected'),
    );
  }
}
