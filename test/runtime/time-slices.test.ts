import { expect } from 'chai';
import type { Clock } from '../../src/runtime/clock.js';
import { ReservedSlices, TimeSlices } from '../../src/runtime/time-slices.js';

describe('TimeSlices', () => {
  it('keeps a turn short, however many tasks continue in it', async () => {
    let nowMs = 0;
    const sleepers: (() => void)[] = [];
    const clock = {
      now: () => nowMs,
      sleep: () => new Promise<void>((wake) => sleepers.push(wake)),
    } as unknown as Clock;
    const items = Array.from({ length: 20_000 });
    for (let task = 0; task < 200; task += 1)
      void new TimeSlices(clock).forEach(items, () => (nowMs += 0.001));
    const startMs = nowMs;
    for (const wake of sleepers.splice(0)) {
      wake();
      await new Promise(setImmediate);
    }
    expect(sleepers).to.have.length(200);
    expect(nowMs - startMs).to.be.within(20, 25);
  });
});

describe('ReservedSlices', () => {
  it('keep a quarter of the time while other work makes the turns long', async () => {
    let nowMs = 0;
    const clock = { now: () => nowMs, sleep: () => Promise.resolve((nowMs += 90)) } as unknown as Clock;
    await new ReservedSlices(clock).forEach(Array.from({ length: 100_000 }), () => (nowMs += 0.01));
    expect(nowMs).to.be.within(3800, 4200);
  });
});
