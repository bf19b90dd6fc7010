import { expect } from 'chai';
import { LagMeter } from '../../../src/replica/health/lag.js';

/** A replica that has applied one slot in each second, from slot 0 on. */
function meterAfter(seconds: number): LagMeter {
  const meter = new LagMeter();
  for (let second = 0; second <= seconds; second += 1) meter.record(second, 1000 * second);
  return meter;
}

describe('the lag of a peer', () => {
  it('is the age of the first slot that it lacks, once that exceeds 5 s', () => {
    const meter = meterAfter(20);
    const lagsMs = [20, 14, 13, 0, undefined].map((applied) => meter.behindMs(applied, 0, 20_000));
    expect(lagsMs).to.deep.equal([0, 0, 6000, 19_000, 20_000]);
  });

  it('grows in an idle cluster only if a slot is missing', () => {
    const meter = meterAfter(20);
    meter.record(20, 59_000);
    expect([meter.behindMs(20, 0, 60_000), meter.behindMs(19, 0, 60_000)]).to.deep.equal([0, 40_000]);
  });

  it('counts from the start of the peer', () => {
    const meter = meterAfter(20);
    expect([meter.behindMs(0, 16_000, 20_000), meter.behindMs(0, 12_000, 20_000)]).to.deep.equal([0, 8000]);
  });

  it('is never overestimated after a day, and is still noticed', () => {
    const day = 86_400;
    const meter = meterAfter(day);
    for (const lag of [10, 100, 1000, day]) {
      const lagMs = meter.behindMs(day - lag - 1, 0, 1000 * day);
      expect(lagMs, `${lag} s`).to.be.within(5001, 1000 * lag);
    }
  });
});
