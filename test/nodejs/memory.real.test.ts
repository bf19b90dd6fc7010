import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { memoryLimitBytes } from '../../src/nodejs/memory.js';

/** Sets the options after the start, so that they do not limit the heap of the process. */
async function usableHeapBytesWith(options: string) {
  const program = `
    import { usableHeapBytes } from '${import.meta.resolve('../../src/nodejs/memory.js')}';
    process.env.NODE_OPTIONS = ${JSON.stringify(options)};
    console.log(String(usableHeapBytes()));
  `;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  return Number(stdout);
}

describe('the usable heap', () => {
  it('follows a size in quotes', async () => {
    expect(await usableHeapBytesWith('--max-old-space-size="128"')).to.equal(128 * 2 ** 20);
  });

  it('follows a percentage, which overrides a size', async () => {
    const options = '--max-old-space-size-percentage=0.1 --max-old-space-size=64';
    expect(await usableHeapBytesWith(options)).to.be.closeTo(memoryLimitBytes() / 1000, 1);
  });
});
