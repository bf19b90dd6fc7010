import { expect } from 'chai';
import { CommitTimes } from '../../../src/server/monitoring/commit-times.js';

describe('the delay of a commit', () => {
  it('is the sum of the pauses of applying, and no part of it counts for the next commit', () => {
    let nowMs = 0;
    const times = new CommitTimes(() => nowMs);
    const pass = (ms: number, isPaused: boolean): void => {
      times.onPace(isPaused);
      nowMs += ms;
    };
    pass(400, false);
    pass(5, true);
    pass(5, true);
    pass(300, false);
    pass(20, true);
    times.onCommitEnd();
    expect(times.delaysMs.sum).to.equal(30);

    nowMs += 5;
    pass(900, false);
    times.onCommitEnd();
    expect(times.delaysMs.sum).to.equal(30);
    expect(times.delaysMs.counts[0]).to.equal(1);
  });
});
