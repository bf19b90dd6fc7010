import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Results } from '../../bench/results.js';
import { temporaryDirectory } from '../processes/temporary-directory.js';

describe("the benchmark with etcd's Go client", () => {
  it('writes, reads and updates distinct keys without an error', async () => {
    const directory = await temporaryDirectory();
    const file = (extension: string) => join(directory.path, `performance.${extension}`);
    try {
      writeFileSync(file('md'), '<!-- results: written by make bench -->\n<!-- end of results -->\n');
      await promisify(execFile)(process.execPath, [
        'build/bench/versus-etcd.js',
        ...'--systems omnipaxos-etcd --parts fresh --in-flight 2 --keys 20 --rounds 1 --seconds 1'.split(' '),
        ...['--data-dir', directory.path, '--page', directory.path],
      ]);
      const { systems } = Results.parse(JSON.parse(readFileSync(file('json'), 'utf8')));
      const samples = systems.flatMap(({ series }) => series.flatMap((each) => each.samples));
      expect(samples).to.have.length(6);
      for (const { failed, perSecond, p99Ms, worstMs } of samples) {
        expect(failed).to.equal(0);
        expect(perSecond).to.be.above(0);
        expect(p99Ms).to.be.above(0).and.at.most(worstMs);
      }
    } finally {
      await directory.remove();
    }
  });
});
