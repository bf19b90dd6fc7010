import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Keeps every 32nd of 256 MiB of buffers, so that the end of the C heap stays in use, and waits until the memory has halved. */
const programWith = (call: string) => `
  import { readFileSync } from 'node:fs';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { freeMemoryAbove, freeMemoryWhenIdle } from '${import.meta.resolve('../../src/nodejs/memory-pressure.js')}';

  const mebibytes = () => /^RssAnon:\\s+(\\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))[1] >> 10;
  const fill = () => Array.from({ length: 4096 }, () => Buffer.alloc(65536, 1)).filter((_, index) => index % 32 === 31);
  ${call};
  globalThis.kept = fill();
  const before = mebibytes();
  for (let round = 0; round < 300 && mebibytes() >= 128; round += 1) await sleep(50);
  console.log(JSON.stringify({ before, after: mebibytes() }));
`;

describe('the memory of buffers that lay between living ones', () => {
  for (const [state, call] of [
    ['short of memory', 'freeMemoryAbove(128 * 2 ** 20)'],
    ['idle', 'freeMemoryWhenIdle(300)'],
  ] as const)
    it(`is returned by a process that is ${state}`, async () => {
      const { stdout } = await promisify(execFile)(process.execPath, [
        '--input-type=module',
        '--eval',
        programWith(call),
      ]);
      const { before, after } = JSON.parse(stdout) as { before: number; after: number };
      expect(before).to.be.above(256);
      expect(after).to.be.below(128);
    });
});
