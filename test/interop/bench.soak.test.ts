import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Results } from '../../bench/results.js';
import { temporaryDirectory } from '../processes/temporary-directory.js';

describe("the benchmark with etcd's Go client", () => {
  it('runs each workload without an error', async () => {
    const directory = await temporaryDirectory();
    const file = (extension: string) => join(directory.path, `performance.${extension}`);
    try {
      writeFileSync(file('md'), '<!-- results: written by make bench -->\n<!-- end of results -->\n');
      await promisify(execFile)(process.execPath, [
        'build/bench/versus-etcd.js',
        ...'--systems omnipaxos-etcd --parts fresh --keys 600 --rounds 1 --seconds 1'.split(' '),
        ...['--data-dir', directory.path, '--page', directory.path],
      ]);
      const { systems } = Results.parse(JSON.parse(readFileSync(file('json'), 'utf8')));
      expect(systems[0]!.series).to.have.length(20);
      for (const { load, samples } of systems[0]!.series) {
        const { failed, perSecond, p99Ms, worstMs } = samples[0]!;
        expect(failed).to.equal(0);
        expect(perSecond).to.be.above(0);
        // Timers can fire a millisecond early, so a round trip takes at least one delay.
        if (load.kind === 'fresh' && !['start', 'idle', 'leases'].includes(load.operation))
          expect(p99Ms, load.title).to.be.above(load.delayMs).and.at.most(worstMs);
      }
    } finally {
      await directory.remove();
    }
  });
});
