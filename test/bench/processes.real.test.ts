import { expect } from 'chai';
import { cpuSeconds, peakBytes, untilIdle } from '../../bench/systems/usage.js';

describe('process accounting', () => {
  it('reads processor time behind a program name with spaces and brackets', () => {
    const stat = '620 (node (a) b) S 1 620 620 0 -1 4194304 900 0 0 0 250 50 0 0 20 0 11 0 5000 1 2 3';
    expect(cpuSeconds(stat)).to.equal(3);
  });

  it('reads the highest resident memory', () => {
    expect(peakBytes('Name:\tnode\nVmPeak:\t 9999 kB\nVmHWM:\t   2048 kB\nVmRSS:\t 1000 kB\n')).to.equal(
      2 << 20,
    );
  });

  it('waits until the processor time of servers has almost stopped growing', async () => {
    const readings = [10, 10.5, 10.75, 10.8, 11.8];
    await untilIdle(() => readings.shift()!);
    expect(readings).to.deep.equal([11.8]);
  });
});
