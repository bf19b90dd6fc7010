import { expect } from 'chai';
import { formatLongDuration } from '../../../src/cli/format.js';
import { seedProgressLine } from '../../../src/cli/sim/engine-run.js';

const done = {
  engine: 'paxos',
  done: 250,
  total: 1000,
  failed: 2,
  simulatedMs: 9_000_000,
  elapsedMs: 50_000,
};

describe('The progress line of synod sim', () => {
  it('has a progress bar on a terminal only', () => {
    const figures = '250 of 1000 seeds, 2 failed, 5.0 seeds/s, 2.5h simulated, 2m30s left';
    expect(seedProgressLine(done, true)).to.equal(
      'paxos [##--------] 250 of 1000 seeds, 2 failed, 5.0/s, 2m30s left',
    );
    expect(seedProgressLine(done, false)).to.equal(`paxos ${figures}`);
  });

  it('omits the remaining time before the first seed, and fills the bar after the last', () => {
    expect(seedProgressLine({ ...done, done: 0 }, false)).to.equal(
      'paxos 0 of 1000 seeds, 2 failed, 0.0 seeds/s, 2.5h simulated',
    );
    expect(seedProgressLine({ ...done, done: 1000 }, true)).to.contain(`[${'#'.repeat(10)}] 1000 of 1000`);
  });

  it('prints long durations in minutes and hours', () => {
    const texts = [400, 59_900, 61_000, 3_599_000, 3_600_000].map(formatLongDuration);
    expect(texts).to.deep.equal(['400ms', '59.9s', '1m01s', '59m59s', '1.0h']);
  });
});
