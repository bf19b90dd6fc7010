import { expect } from 'chai';
import { LoadClassifier, loadSampler } from '../../src/nodejs/load.js';
import { CallCounters } from '../../src/server/monitoring/call-counters.js';

const idle = { utilization: 0.2, cpuShare: 0.2, requestsPerSecond: 100 };
const commit = { utilization: 0.9, cpuShare: 0.9, requestsPerSecond: 100 };
const burst = { ...commit, requestsPerSecond: 2000 };

function classify(...samples: (typeof idle)[]) {
  const classifier = new LoadClassifier();
  return samples.map((sample) => classifier.add(sample)).join(' ');
}

describe('the load of a process', () => {
  it('is heavy from the first sample of a burst of requests', () => {
    expect(classify(idle, burst, idle)).to.equal('light heavy light');
  });

  it('is not heavy because of one sample during a collection', () => {
    expect(new LoadClassifier().add(burst, true)).to.equal('busy');
  });

  it('is heavy with few requests only after four saturated samples in a row', () => {
    expect(classify(commit, commit, commit, idle, commit, commit, commit, commit)).to.equal(
      'busy busy busy light busy busy busy heavy',
    );
  });

  it('is light if many requests leave time to spare, or the process only waits for a CPU', () => {
    expect(classify({ ...burst, utilization: 0.4 }, { ...burst, cpuShare: 0.1 })).to.equal('light light');
  });

  it('includes the calls since the last sample', async () => {
    await new Promise(setImmediate);
    const sample = loadSampler();
    new CallCounters().add('/etcdserverpb.KV/Put').onStart();
    await new Promise(setImmediate);
    expect(sample().requestsPerSecond).to.be.above(0);
    await new Promise(setImmediate);
    expect(sample().requestsPerSecond).to.equal(0);
  });
});
