import { expect } from 'chai';
import type { Origin } from '../../../src/replica/queue/origin.js';
import { turnCost } from '../../../src/replica/queue/fair-order.js';
import { Lane, type LaneOptions } from '../../../src/replica/queue/lane.js';
import { MemoryShares } from '../../../src/replica/queue/memory-shares.js';
import type { CallError } from '../../../src/rpc/call-error.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { FakeClock, turns } from '../../support/fake-clock.js';

const mebibyte = 2 ** 20;
const clientOf = (user = '') => ({ signal: new Cancellation(), client: {}, user });
const countOf = (names: string[], name: string) => names.filter((each) => each === name).length;

/** A lane with one place, which is taken. */
function fullLane(options: Partial<LaneOptions> = {}) {
  const clock = new FakeClock();
  const lane = new Lane({
    clock,
    capacity: { limit: 1 },
    memory: new MemoryShares(64 * mebibyte),
    ...options,
  });
  const running = [lane.tryStart(clientOf(), 1)!];
  const started: string[] = [];
  const rejected: string[] = [];
  const wait = (origin: Origin, name: string, cost = turnCost, count = 1) => {
    for (let index = 0; index < count; index += 1)
      lane.wait(origin, cost, cost).then(
        (place) => {
          running.push(place);
          started.push(name);
        },
        (error: unknown) => rejected.push(`${name} ${(error as CallError).reason}`),
      );
  };
  const end = async (count: number) => {
    for (let index = 0; index < count; index += 1) {
      lane.end(running.shift()!, true);
      await turns();
    }
  };
  return { clock, lane, started, rejected, wait, end };
}

describe('a lane of the request queue', () => {
  it('serves connections in turn, and the requests of each in order', async () => {
    const { started, wait, end } = fullLane();
    const greedy = clientOf();
    for (let index = 1; index <= 100; index += 1) wait(greedy, `greedy ${index}`);
    wait(clientOf(), 'modest', turnCost, 2);
    await end(5);
    expect(started).to.deep.equal(['greedy 1', 'modest', 'greedy 2', 'modest', 'greedy 3']);
  });

  it('gives each connection the same cost, not the same number of requests', async () => {
    const { started, wait, end } = fullLane();
    wait(clientOf(), 'large', 100 * 1024, 10);
    wait(clientOf(), 'small', 1024, 500);
    await end(350);
    expect(countOf(started, 'large')).to.equal(3);
  });

  it('gives a user with many connections no more than a user with one', async () => {
    const { lane, started, wait, end } = fullLane();
    for (let count = 0; count < 50; count += 1) wait(clientOf('many'), 'many');
    const one = clientOf('one');
    wait(one, 'one', turnCost, 50);
    await end(40);
    expect(countOf(started, 'one')).to.equal(20);
    expect(lane.waitingClients()).to.deep.include({ user: 'one', connection: one.client, requests: 30 });
  });

  it('lets only quiet connections overtake, within the reserve', async () => {
    const { lane, started, wait, end } = fullLane({ reserveCost: 3 * turnCost });
    const busy = clientOf();
    const quiet = clientOf();
    wait(busy, 'busy');
    const starts = [busy, quiet, quiet, quiet, clientOf(), clientOf()].map(
      (origin) => lane.tryStart(origin, turnCost) !== undefined,
    );
    expect(starts).to.deep.equal([false, true, true, false, true, false]);
    await end(1);
    expect(started, 'the reserve takes nothing from those that wait').to.deep.equal(['busy']);
  });

  it('lets a thousand requests wait for as long as their clients do', async () => {
    const { clock, rejected, wait } = fullLane();
    const client = clientOf();
    wait(client, 'put', 50_000, 1000);
    clock.advance(5000);
    await turns();
    expect(rejected).to.deep.equal([]);
    client.signal.abort();
    clock.advance(50);
    await turns();
    expect([countOf(rejected, 'put NOT_PROPOSED'), clock.waiting]).to.deep.equal([1000, 0]);
  });

  it('starts the newest of a late crowd, and rejects few at a time', async () => {
    const { clock, lane, started, rejected, wait, end } = fullLane();
    const client = clientOf();
    for (let index = 0; index < 2000; index += 1) wait(client, String(index));
    clock.advance(750);
    await end(3);
    expect(started).to.deep.equal(['1999', '1998', '1997']);
    expect([rejected[0], rejected.length]).to.deep.equal(['0 QUEUE_FULL', 50]);
    await end(397);
    clock.advance(50);
    expect(lane.counts, 'a quarter of those that ended').to.include({ rejected: 150, delayed: 2000 });
  });

  it('serves a larger crowd in order if its client does not retry', async () => {
    const { clock, started, rejected, wait, end } = fullLane();
    const client = { ...clientOf(), waitsForOutcome: true };
    wait(client, 'first');
    wait(client, 'burst', 1024, 8000);
    clock.advance(750);
    await end(1);
    expect([started, rejected.length]).to.deep.equal([['first'], 0]);
    wait(client, 'surplus', 1024, 200);
    clock.advance(50);
    await turns();
    expect(rejected).to.have.length(8);
  });

  it('does not start a request that was cancelled, or that would miss its deadline', async () => {
    const { clock, started, rejected, wait, end } = fullLane();
    clock.advance(2000);
    const gone = clientOf();
    wait(gone, 'gone');
    wait({ ...clientOf(), deadline: { timeoutMs: 10_000, remainingMs: 300 } }, 'late');
    wait({ ...clientOf(), deadline: { timeoutMs: 400, remainingMs: 300 } }, 'short');
    wait(clientOf(), 'last');
    gone.signal.abort();
    await end(1);
    expect([rejected, started]).to.deep.equal([['gone NOT_PROPOSED', 'late QUEUE_FULL'], ['short']]);
  });

  it('pauses a connection that has much waiting, until half of it has started', async () => {
    const { wait, end } = fullLane({ pushesBack: true });
    let isPaused = false;
    const inflow = { pause: () => (isPaused = true), resume: () => (isPaused = false) };
    wait({ ...clientOf(), inflow }, 'put', 500_000, 5);
    await end(2);
    expect(isPaused).to.equal(true);
    await end(1);
    expect(isPaused).to.equal(false);
  });

  it('does not keep a connection paused for requests that the pause cannot slow down', async () => {
    const { wait, end } = fullLane({ pushesBack: true });
    let isPaused = false;
    const inflow = { pause: () => (isPaused = true), resume: () => (isPaused = false) };
    const client = clientOf();
    wait({ ...client, inflow }, 'long', 500_000, 5);
    wait(client, 'short', 12_000, 400);
    await end(3);
    expect(isPaused).to.equal(false);
  });

  it('rejects the connections that hold the memory, and no other', async () => {
    const { lane, rejected, wait } = fullLane();
    for (let count = 0; count < 2; count += 1) wait(clientOf(), 'flood', mebibyte, 64);
    wait(clientOf(), 'same user', 100_000);
    wait(clientOf('other'), 'other user', mebibyte);
    await turns();
    expect(new Set(rejected)).to.deep.equal(new Set(['flood QUEUE_FULL']));
    expect(lane.counts.waiting).to.be.within(56, 64);
  });
});
