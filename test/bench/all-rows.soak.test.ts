import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { rowNames } from '../../bench/workloads.js';
import { temporaryDirectory } from '../processes/temporary-directory.js';

describe('the benchmark', () => {
  it('measures each row on Synod and etcd, and removes their data', async () => {
    const directory = await temporaryDirectory();
    const page = join(directory.path, 'page.md');
    try {
      writeFileSync(page, '<!-- results: written by make bench -->\n<!-- end of results -->\n');
      const flags = ['--seconds', '1', '--data-dir', directory.path, '--page', page];
      await promisify(execFile)(process.execPath, ['build/bench/versus-etcd.js', ...flags]);
      const text = readFileSync(page, 'utf8');
      expect(text.match(/^\|.*\d \/ \d/gm)).to.have.length(rowNames.length);
      expect(text)
        .to.include('writes pause')
        .and.not.match(/NaN|∞|Infinity|\b0\.0\b/);
      expect(readdirSync(directory.path)).to.deep.equal(['page.md']);
    } finally {
      await directory.remove();
    }
  });
});
