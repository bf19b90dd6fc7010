import { expect } from 'chai';
import { BatchPace } from '../../../src/engines/omnipaxos/batch-pace.js';

describe('BatchPace', () => {
  let pace: BatchPace;
  beforeEach(() => (pace = new BatchPace()));

  const gatherMsAfter = (roundTripMs: number, count = 100) => {
    for (let index = 0; index < count; index += 1) pace.observe(roundTripMs);
    return Math.round(pace.gatherMs);
  };

  it('follows the time in queues, and not the distance', () => {
    expect([60, 70, 500, 60].map((ms) => gatherMsAfter(ms))).to.deep.equal([2, 10, 32, 2]);
  });

  it('hardly reacts to a single stall', () => {
    expect([gatherMsAfter(1), gatherMsAfter(5000, 1)]).to.deep.equal([2, 4]);
  });

  it('measures the distance of a new leader again', () => {
    gatherMsAfter(1);
    pace.reset();
    expect(gatherMsAfter(60)).to.equal(2);
  });

  it('spreads the batches in flight over a long round trip', () => {
    expect(gatherMsAfter(320)).to.equal(10);
  });
});
