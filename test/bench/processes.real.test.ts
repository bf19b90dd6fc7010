import { expect } from 'chai';
import { segmentsBetween } from '../../bench/systems/segments.js';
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

  it('counts segments between servers, not those of clients', () => {
    const socket = (local: number, remote: number, pid: number, segments: number) =>
      `ESTAB 0      0      127.0.0.1:${local} 127.0.0.1:${remote} users:(("node",pid=${pid},fd=24)) cubic ` +
      `wscale:7,7 rto:200 bytes_sent:900 segs_out:99 segs_in:98 data_segs_out:${segments} data_segs_in:7 send 9Gbps`;
    const output = [
      socket(7101, 40_000, 11, 5),
      socket(40_000, 7101, 12, 3),
      socket(7101, 40_001, 11, 1000),
      socket(40_001, 7101, 99, 1000),
    ].join('\n');
    expect(segmentsBetween(output, new Set([11, 12, 13]))).to.equal(8);
  });

  it('waits until the processor time of servers has almost stopped growing', async () => {
    const readings = [10, 10.5, 10.75, 10.8, 11.8];
    await untilIdle(() => readings.shift()!);
    expect(readings).to.deep.equal([11.8]);
  });
});
