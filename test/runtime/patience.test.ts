import { expect } from 'chai';
import { Patience } from '../../src/runtime/patience.js';

describe('patience', () => {
  let nowMs: number;
  let patience: Patience;

  beforeEach(() => {
    nowMs = 0;
    patience = new Patience({ now: () => nowMs });
  });

  it('is the timeout or five times the longest delay, up to 2 s', () => {
    const limitsMs = [10, 60, 30, 200, 60_000].map((delayMs) => {
      patience.observeDelay(delayMs);
      return patience.extend(100);
    });
    expect(limitsMs).to.deep.equal([100, 300, 300, 1000, 2000]);
    expect(patience.extend(5000)).to.equal(5000);
  });

  it('is halved every 10 s, unless a delay needs more than half of it', () => {
    patience.observeDelay(400);
    const limitsMs = [300, 0, 10, 10, 10, 10, 10].map((delayMs) => {
      nowMs += 9000;
      patience.observeDelay(delayMs);
      return patience.extend(100);
    });
    expect(limitsMs).to.deep.equal([2000, 2000, 1000, 500, 250, 125, 100]);
  });
});
