import { expect } from 'chai';
import { RequestQueue } from '../../src/replica/request-queue.js';
import { CallError } from '../../src/rpc/call-error.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { FakeClock, turns } from '../support/fake-clock.js';
import { rejection } from '../support/rejection.js';

const runningLimit = 1024;

/** The clock of a busy process, whose timers take four times as long. */
class LateClock extends FakeClock {
  override timer(ms: number, callback: () => void) {
    return super.timer(4 * ms, callback);
  }
}

describe('the queue of requests', () => {
  const start = (clock = new FakeClock()) => {
    const queue = new RequestQueue(clock);
    for (let running = 0; running < runningLimit; running += 1) expect(queue.tryStart()).to.equal(true);
    expect(queue.tryStart()).to.equal(false);
    return { clock, queue };
  };
  const { signal } = new AbortController();

  it('serves clients in turn, and the requests of each client in order', async () => {
    const { queue } = start();
    const started: string[] = [];
    const [greedy, modest] = [{}, {}];
    const wait = (client: object, name: string) =>
      void queue.wait(client, 10, signal).then(() => started.push(name));
    for (let index = 1; index <= 1000; index += 1) wait(greedy, `greedy ${index}`);
    wait(modest, 'modest 1');
    wait(modest, 'modest 2');
    for (let ended = 0; ended < 5; ended += 1) queue.end();
    await turns();
    expect(started).to.deep.equal(['greedy 1', 'modest 1', 'greedy 2', 'modest 2', 'greedy 3']);
  });

  it('lets no request overtake those that wait', async () => {
    const { queue } = start();
    const waiting = queue.wait({}, 10, signal);
    queue.end();
    await waiting;
    expect(queue.tryStart()).to.equal(false);
    queue.end();
    expect(queue.tryStart()).to.equal(true);
  });

  it('refuses a request that has waited for too long, with a time for the retry', async () => {
    const { clock, queue } = start();
    const early = rejection(queue.wait({}, 10, signal), CallError);
    clock.advance(500);
    let isLateRefused = false;
    const late = queue.wait({}, 10, signal).catch(() => (isLateRefused = true));
    clock.advance(300);
    expect(await early).to.include({ code: 'RESOURCE_EXHAUSTED', reason: 'QUEUE_FULL', retryAfterMs: 750 });
    queue.end();
    await late;
    expect(isLateRefused).to.equal(false);
    clock.advance(1000);
    expect(clock.waiting, 'no timer runs without a reason').to.equal(0);
  });

  it('starts the latest request of a client whose requests are late, and refuses few at a time', async () => {
    const { clock, queue } = start();
    const started: number[] = [];
    let refused = 0;
    const client = {};
    for (let index = 0; index < 1000; index += 1) {
      queue.wait(client, 10, signal).then(
        () => started.push(index),
        () => (refused += 1),
      );
    }
    clock.advance(750);
    for (let ended = 0; ended < 3; ended += 1) queue.end();
    await turns();
    expect(started).to.deep.equal([999, 998, 997]);
    expect(refused).to.equal(25);
    for (let ended = 0; ended < 400; ended += 1) queue.end();
    clock.advance(50);
    await turns();
    expect(refused, 'a quarter of the requests that ended').to.be.within(125, 127);
    clock.advance(10_000);
    await turns();
    expect(started.length + refused).to.equal(1000);
  });

  it('lets more requests run while they end quickly, and fewer afterwards', async () => {
    const { clock, queue } = start();
    let running = runningLimit;
    for (let index = 0; index < 20_000; index += 1)
      queue.wait({}, 10, signal).then(
        () => (running += 1),
        () => undefined,
      );
    const endAll = async () => {
      const ended = running;
      running = 0;
      for (let index = 0; index < ended; index += 1) queue.end();
      clock.advance(50);
      await turns();
    };
    for (let check = 0; check < 9; check += 1) await endAll();
    expect(running).to.be.within(3000, 5000);
    for (let check = 0; check < 20; check += 1) clock.advance(50);
    await turns();
    for (let index = 0; index < 1000; index += 1) queue.end();
    await turns();
    expect(running, 'none starts before the others have ended').to.be.within(3000, 5000);
  });

  /** Ends requests, and starts as many new ones. */
  const serve = (queue: RequestQueue, count: number) => {
    for (let index = 0; index < count; index += 1) {
      queue.end();
      queue.tryStart();
    }
  };
  /** Lets one request wait, which starts the checks of the rate. */
  const delayOne = (queue: RequestQueue) => {
    void queue.wait({}, 10, signal);
    queue.end();
  };

  it('takes no requests for the rate that ended before one had to wait', () => {
    const { clock, queue } = start();
    serve(queue, 100_000);
    delayOne(queue);
    clock.advance(50);
    expect(queue.tryStart()).to.equal(false);
  });

  it('measures the rate by the time that has passed, if a check is late', () => {
    const { clock, queue } = start(new LateClock());
    delayOne(queue);
    serve(queue, 2000);
    clock.advance(200);
    expect(queue.tryStart(), '1,000 have ended in 100 ms').to.equal(false);
  });

  it('lowers the limit after a burst, although no request waits', () => {
    const { clock, queue } = start();
    delayOne(queue);
    serve(queue, 10_000);
    clock.advance(50);
    expect(queue.tryStart()).to.equal(true);
    clock.advance(1000);
    expect(queue.tryStart()).to.equal(false);
    expect(clock.waiting).to.equal(0);
  });

  it('refuses at once what would need too much memory', async () => {
    const { queue } = start();
    const large = 1024 * 1024;
    for (let index = 0; index < 63; index += 1) void queue.wait({}, large, signal).catch(() => undefined);
    expect(await rejection(queue.wait({}, large, signal), CallError)).to.include({ reason: 'QUEUE_FULL' });
    queue.end();
    void queue.wait({}, large, signal);
  });

  it('skips a request that was cancelled', async () => {
    const { queue } = start();
    const cancelled = new Cancellation();
    const failure = rejection(queue.wait({}, 10, cancelled), CallError);
    const next = queue.wait({}, 10, signal);
    cancelled.abort();
    queue.end();
    expect(await failure).to.include({ code: 'UNAVAILABLE', reason: 'NOT_PROPOSED' });
    await next;
  });
});
