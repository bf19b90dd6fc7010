import { expect } from 'chai';
import { ResponseRoom } from '../../src/gateway/response-room.js';
import { EvictingPool } from '../../src/runtime/evicting-pool.js';
import { FakeClock, turns } from '../support/fake-clock.js';

describe('ResponseRoom', () => {
  it('builds one long line at a time, and lets a queue of them wait for stalled clients only once', async () => {
    const clock = new FakeClock();
    const pool = new EvictingPool<number>(100, () => undefined);
    const room = new ResponseRoom(pool, clock);
    const built: number[] = [];
    const admittedMs: number[] = [];
    for (const line of [1, 2, 3, 4])
      void room.takeTurn(1e6).then(async ({ admit, end }) => {
        built.push(line);
        await admit({ bytes: 60, isEnded: () => false, begin: () => pool.set(line, 60) });
        admittedMs.push(clock.now());
        end();
      });
    await turns();
    expect(built).to.deep.equal([1, 2]);
    for (let step = 0; step < 60; step += 1) {
      clock.advance(20);
      await turns();
    }
    expect(admittedMs).to.deep.equal([0, 1000, 1000, 1000]);
  });

  /** Line 1 fills the pool, and its client reads for a while. Returns when line 2 has aborted it. */
  async function abortedMsAfterReadingFor(readingMs: number): Promise<number | undefined> {
    const clock = new FakeClock();
    let abortedMs: number | undefined;
    const pool = new EvictingPool<number>(100, () => (abortedMs = clock.now()));
    const room = new ResponseRoom(pool, clock, () => Math.floor(Math.min(clock.now(), readingMs) / 500));
    pool.set(1, 60);
    void room
      .takeTurn(1e6)
      .then(({ admit }) => admit({ bytes: 60, isEnded: () => false, begin: () => pool.set(2, 60) }));
    await turns();
    for (let step = 0; step < 2000 && abortedMs === undefined; step += 1) {
      clock.advance(20);
      await turns();
    }
    return abortedMs;
  }

  it('waits for a client as long as it reads', async () => {
    expect(await abortedMsAfterReadingFor(5000)).to.equal(6000);
  });

  it('does not wait for good for a client that reads a little at a time', async () => {
    expect(await abortedMsAfterReadingFor(Infinity)).to.equal(30_000);
  });

  it('does not let a medium message wait for long ones', async () => {
    const room = new ResponseRoom(new EvictingPool<number>(100, () => undefined), new FakeClock());
    const begun: number[] = [];
    for (const bytes of [1e6, 2e6, 4e4, 5e4]) void room.takeTurn(bytes).then(() => begun.push(bytes));
    await turns();
    expect(begun).to.deep.equal([1e6, 4e4]);
  });
});
