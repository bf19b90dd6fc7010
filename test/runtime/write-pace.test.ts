import { expect } from 'chai';
import { LogSyncs, WritePace } from '../../src/runtime/write-pace.js';
import { instantClock } from '../replica/state-file/paired-states.js';

/** A task beside a log whose syncs have taken `usualMs`. */
function task(usualMs: number, hasTime?: () => boolean) {
  let nowMs = 0;
  const pausesMs: number[] = [];
  const sleep = (ms: number) => Promise.resolve(void pausesMs.push(ms));
  const syncs = new LogSyncs({ ...instantClock, now: () => nowMs, sleep });
  function beginSync(ms: number) {
    syncs.begin();
    nowMs += ms;
  }
  function sync(ms: number) {
    beginSync(ms);
    syncs.end();
  }
  sync(usualMs);
  const pace = new WritePace(syncs, hasTime);
  /** Returns the sizes of the steps in KiB. */
  async function steps(count: number, during: (kib: number) => void) {
    const sizes: number[] = [];
    while (sizes.length < count) {
      const kib = Math.round(pace.stepBytes / 1024);
      sizes.push(kib);
      await pace.step(() => Promise.resolve(kib).then(during));
    }
    return sizes;
  }
  return { syncs, pace, pausesMs, beginSync, sync, steps };
}

describe('the steps of a background write', () => {
  const doubling = [128, 256, 512, 1024, 2048, 4096, 8192, 8192];

  it('grow to their limit, without a pause, while the log is idle', async () => {
    const { steps, pausesMs } = task(10);
    expect(await steps(8, () => undefined)).to.deep.equal(doubling);
    expect(pausesMs).to.deep.equal([]);
  });

  it('grow beside a slow log that they do not delay, and beside short delays of a fast one', async () => {
    for (const [usualMs, besideMs] of [
      [50, 50],
      [0.1, 4],
    ] as const) {
      const { steps, sync } = task(usualMs);
      expect(await steps(8, () => sync(besideMs))).to.deep.equal(doubling);
    }
  });

  it('settle where a sync takes four times as long as usual, and shrink when the disk slows down', async () => {
    const { steps, sync, pausesMs } = task(10);
    const settled = await steps(40, (kib) => sync(10 + kib / 50));
    expect(settled.at(-1)).to.be.within(1300, 1500);
    expect(pausesMs.at(-1)).to.be.within(70, 80);
    expect((await steps(3, (kib) => sync(10 + kib * 10))).slice(1)).to.deep.equal([128, 128]);
    expect(pausesMs.at(-1)).to.equal(250);
  });

  it('count a sync that still waits at their end', async () => {
    const { steps, beginSync } = task(10);
    expect(await steps(2, () => beginSync(100))).to.deep.equal([128, 128]);
  });

  it('follow the usual sync, but not a rare stall', () => {
    const { syncs, sync } = task(1000);
    for (let count = 1; count <= 300; count += 1) sync(count % 10 === 0 ? 500 : 10);
    expect(syncs.toleratedMs).to.be.within(36, 46);
  });

  it('end, as do the pauses, when the task has no time', async () => {
    const { pace, steps, sync, pausesMs } = task(10, () => false);
    expect(await steps(1, () => sync(100))).to.deep.equal([Infinity]);
    await pace.wrote(2 ** 30, () => Promise.reject(new Error('synced')));
    expect(pausesMs).to.deep.equal([]);
  });
});
