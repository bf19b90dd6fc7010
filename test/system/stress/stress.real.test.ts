import { expect } from 'chai';
import { TestProcess } from '../../support/process.js';
import { isExhaustive, seed } from '../../support/run-settings.js';

describe('replicas with a small heap', () => {
  it('withstand a short form of make stress', async () => {
    // An even seed runs the default engine.
    const words = ['build/test/system/stress/run.js', '--short', '--seed', String(isExhaustive ? seed : 2)];
    const { exit, stdout, stderr } = await new TestProcess([process.execPath, ...words]).exited;
    expect(exit, stdout + stderr).to.equal(0);
    expect(stdout).to.match(/^seed \d+: passed/m);
  });
});
