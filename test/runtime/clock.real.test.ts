import { expect } from 'chai';
import { setImmediate } from 'node:timers/promises';
import { backgroundClock, realClock } from '../../src/nodejs/clock.js';

/** Node.js may fire a timer up to 1 ms early. */
const earlyMs = 1;

const isOverInThisTurn = (sleep: Promise<void>): Promise<boolean> =>
  Promise.race([sleep.then(() => true), setImmediate(false)]);

describe('realClock', () => {
  it('never decreases', () => {
    let last = realClock.now();
    for (let count = 0; count < 10_000; count += 1) {
      const now = realClock.now();
      expect(now).to.be.at.least(last);
      last = now;
    }
  });

  it('counts milliseconds', async () => {
    // Readings of the wall clock enclose each reading of the clock, so no delay can matter.
    const [wallBefore, clockBefore, innerBefore] = [Date.now(), realClock.now(), Date.now()];
    await realClock.sleep(200);
    const [innerAfter, clockAfter, wallAfter] = [Date.now(), realClock.now(), Date.now()];
    const toleranceMs = 20;
    expect(clockAfter - clockBefore).to.be.within(
      innerAfter - innerBefore - toleranceMs,
      wallAfter - wallBefore + toleranceMs,
    );
  });

  it('sleeps for the given time', async () => {
    const before = realClock.now();
    await realClock.sleep(30);
    expect(realClock.now() - before).to.be.at.least(30 - earlyMs);
  });

  it('wakes without an error when the signal aborts', async () => {
    const abort = new AbortController();
    const slept = realClock.sleep(60_000, abort.signal);
    abort.abort();
    expect(await isOverInThisTurn(slept)).to.equal(true);
  });

  it('does not sleep if the signal has already aborted', async () => {
    expect(await isOverInThisTurn(realClock.sleep(60_000, AbortSignal.abort()))).to.equal(true);
  });

  it('removes its abort listener after a sleep', async () => {
    let listeners = 0;
    const { signal } = new AbortController();
    const add = signal.addEventListener.bind(signal);
    const remove = signal.removeEventListener.bind(signal);
    signal.addEventListener = (...parameters: Parameters<typeof add>) => {
      listeners += 1;
      add(...parameters);
    };
    signal.removeEventListener = (...parameters: Parameters<typeof remove>) => {
      listeners -= 1;
      remove(...parameters);
    };
    await realClock.sleep(1, signal);
    expect(listeners).to.equal(0);
  });

  it('fires a timer once', async () => {
    let fired = 0;
    realClock.timer(1, () => (fired += 1));
    await realClock.sleep(30);
    expect(fired).to.equal(1);
  });

  it('waits for longer than a timer of Node.js can', async () => {
    for (const ms of [2 ** 31, Number.MAX_SAFE_INTEGER, Infinity]) {
      let fired = 0;
      const abort = new AbortController();
      const timers = [realClock, backgroundClock].map((clock) => clock.timer(ms, () => (fired += 1)));
      void realClock.sleep(ms, abort.signal).then(() => (fired += 1));
      await realClock.sleep(30);
      const firedEarly = fired;
      for (const timer of timers) timer.cancel();
      abort.abort();
      expect(firedEarly, `${ms} ms`).to.equal(0);
    }
  });

  it('sleeps until a past time without a warning', async () => {
    const warnings: Error[] = [];
    const record = (warning: Error) => warnings.push(warning);
    process.on('warning', record);
    await realClock.sleep(-1);
    process.off('warning', record);
    expect(warnings).to.deep.equal([]);
  });

  it('never fires a cancelled timer and accepts a second cancel', async () => {
    let fired = 0;
    const timer = realClock.timer(1, () => (fired += 1));
    timer.cancel();
    timer.cancel();
    await realClock.sleep(30);
    expect(fired).to.equal(0);
  });
});
