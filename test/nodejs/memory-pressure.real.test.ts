import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Keeps every 32nd of 256 MiB of buffers, so that the end of the C heap stays in use, and waits until the memory has halved. */
const program = `
  import { readFileSync } from 'node:fs';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { freeMemoryAbove } from '${import.meta.resolve('../../src/nodejs/memory-pressure.js')}';

  const mebibytes = () => /^RssAnon:\\s+(\\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))[1] >> 10;
  const fill = () => Array.from({ length: 4096 }, () => Buffer.alloc(65536, 1)).filter((_, index) => index % 32 === 31);
  globalThis.kept = fill();
  const before = mebibytes();
  freeMemoryAbove(128 * 2 ** 20);
  for (let round = 0; round < 300 && mebibytes() >= 128; round += 1) await sleep(50);
  console.log(JSON.stringify({ before, after: mebibytes() }));
`;

describe('a process that is short of memory', () => {
  it('returns the memory of buffers that lay between living ones', async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [
      '--input-type=module',
      '--eval',
      program,
    ]);
    const { before, after } = JSON.parse(stdout) as { before: number; after: number };
    expect(before).to.be.above(256);
    expect(after).to.be.below(128);
  });
});
