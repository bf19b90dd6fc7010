import { expect } from 'chai';
import { quietRounds, Sleep } from '../../src/runtime/sleep.js';
import { FakeClock } from '../support/fake-clock.js';

describe('Sleep', () => {
  let clock: FakeClock;
  let sleep: Sleep;
  let cpuMs: number;
  /** The time of each call, and by how much a sleep has postponed it. */
  let calls: [number, number][];

  function passRounds(count: number, maySleep = true): void {
    for (let round = 0; round < count; round += 1) {
      clock.advance(500);
      sleep.onRound(maySleep, 500);
    }
  }

  const startTimer = (ms: number) => {
    const startMs = clock.now();
    return sleep.timer(ms, (sleptMs = 0) => calls.push([clock.now() - startMs, sleptMs]));
  };

  beforeEach(() => {
    [clock, cpuMs, calls] = [new FakeClock(), 0, []];
    sleep = new Sleep({
      now: () => clock.now(),
      timer: (ms, run) => clock.timer(ms, run),
      cpuMs: () => cpuMs,
    });
    passRounds(quietRounds);
  });

  it('begins only after whole rounds without work', () => {
    sleep.wake();
    passRounds(quietRounds);
    expect(sleep.isAsleep).to.equal(false);
    passRounds(1);
    expect(sleep.isAsleep).to.equal(true);
  });

  it('ends when it is no longer allowed', () => {
    passRounds(1, false);
    expect(sleep.isAsleep).to.equal(false);
  });

  it('outlasts a scrape, but not work that goes on', () => {
    cpuMs += 10;
    passRounds(1);
    expect(sleep.isAsleep).to.equal(true);
    cpuMs += 50;
    passRounds(1);
    expect(sleep.isAsleep).to.equal(false);
  });

  it('postpones each timer to the first round at which it is due', () => {
    startTimer(100);
    startTimer(700);
    passRounds(3);
    expect(calls).to.deep.equal([
      [500, 400],
      [1000, 300],
    ]);
  });

  it('resumes each timer in the rhythm that it would have kept', () => {
    startTimer(100);
    startTimer(450);
    clock.advance(330);
    sleep.wake();
    passRounds(2);
    expect(calls).to.deep.equal([
      [400, 300],
      [450, 0],
    ]);
  });

  for (const end of ['a round', 'work'])
    it(`does not count a stall of the process, if ${end} follows it`, () => {
      startTimer(100);
      clock.advance(5500);
      if (end === 'work') sleep.wake();
      else sleep.onRound(true, 500);
      clock.advance(0);
      expect(calls).to.deep.equal([[5500, 400]]);
    });

  it('cancels a timer that is postponed or resumed', () => {
    startTimer(100).cancel();
    const resumed = startTimer(100);
    sleep.wake();
    resumed.cancel();
    passRounds(2);
    expect(calls).to.deep.equal([]);
  });

  it('fires a timer once if the one before it wakes the replica', () => {
    sleep.timer(100, () => sleep.wake());
    startTimer(100);
    passRounds(3);
    expect(calls).to.deep.equal([[500, 400]]);
  });
});
