import { expect } from 'chai';
import { Window } from '../../../src/replica/queue/window.js';

const cost = 32_000;
const bytesPerMs = 8000;

/** Replicas that keep their windows full share one bottleneck. Returns the figures of the last second. */
function flood(replicas: number, roundTripMsAt: (nowMs: number) => number, endMs: number) {
  const senders = Array.from({ length: replicas }, () => ({
    window: new Window(4 * cost, () => 1),
    used: 0,
  }));
  const inFlight: { sender: (typeof senders)[number]; startMs: number; doneMs: number }[] = [];
  let freeMs = 0;
  let bytes = 0;
  let queuedMs = 0;
  for (let nowMs = 0; nowMs < endMs;) {
    for (const sender of senders)
      for (; sender.used < sender.window.limit; sender.used += cost) {
        freeMs = Math.max(freeMs, nowMs) + cost / bytesPerMs;
        inFlight.push({ sender, startMs: nowMs, doneMs: freeMs + roundTripMsAt(nowMs) });
      }
    const { sender, startMs, doneMs } = inFlight.shift()!;
    nowMs = Math.max(nowMs, doneMs);
    sender.used -= cost;
    sender.window.observe(cost, nowMs - startMs, nowMs, true);
    if (nowMs < endMs - 1000) continue;
    bytes += cost;
    queuedMs = Math.max(queuedMs, nowMs - startMs - roundTripMsAt(nowMs));
  }
  return { use: bytes / (1000 * bytesPerMs), queuedMs };
}

describe('the window of the request queue', () => {
  for (const roundTripMs of [1, 100, 300])
    it(`fills a link with a round trip of ${roundTripMs} ms, and queues little`, () => {
      const { use, queuedMs } = flood(1, () => roundTripMs, 5000);
      expect(use).to.be.above(0.98);
      expect(queuedMs).to.be.below(40 + roundTripMs);
    });

  it('fills a long link within four round trips', () => {
    expect(flood(1, () => 300, 4 * 300 + 1100).use).to.be.above(0.98);
  });

  it('follows a round trip that grows during a flood', () => {
    expect(flood(1, (nowMs) => (nowMs < 1000 ? 1 : 100), 8000).use).to.be.above(0.98);
  });

  it('does not grow with the queues that other replicas cause', () => {
    expect(flood(3, () => 1, 120_000).queuedMs).to.be.below(250);
  });

  it('does not grow while it is not used', () => {
    const window = new Window(cost, () => 1);
    for (let nowMs = 0; nowMs < 100; nowMs += 1) window.observe(cost, 1, nowMs, false);
    expect(window.limit).to.equal(cost);
  });
});
