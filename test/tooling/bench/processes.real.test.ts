import { expect } from 'chai';
import { cpuSeconds, residentMemory, untilIdle } from '../../../bench/systems/usage.js';

describe('process accounting', () => {
  it('reads processor time behind a program name with spaces and brackets', () => {
    const stat = '620 (node (a) b) S 1 620 620 0 -1 4194304 900 0 0 0 250 50 0 0 20 0 11 0 5000 1 2 3';
    expect(cpuSeconds(stat)).to.equal(3);
  });

  it('reads anonymous memory apart from mapped files', () => {
    const status = 'VmRSS:\t 6144 kB\nRssAnon:\t   2048 kB\nRssFile:\t 3072 kB\nRssShmem:\t 1024 kB\n';
    expect(residentMemory(status)).to.deep.equal({ anonymousBytes: 2 << 20, mappedBytes: 4 << 20 });
  });

  it('waits until the processor time of servers has almost stopped growing', async () => {
    const readings = [10, 10.5, 10.75, 10.8, 11.8];
    await untilIdle(() => readings.shift()!);
    expect(readings).to.deep.equal([11.8]);
  });
});
