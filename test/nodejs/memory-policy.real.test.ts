import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { futureNodeFlags } from '../support/future-node.js';

const source = (name: string) => import.meta.resolve(`../../src/${name}.js`);

const prelude = `
  import { readFileSync } from 'node:fs';
  import { setTimeout as sleep } from 'node:timers/promises';
  import v8 from 'node:v8';
  import { manageMemory } from '${source('nodejs/memory-policy')}';

  const mebibytes = () => /^RssAnon:\\s+(\\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))[1] >> 10;
  const youngMebibytes = () => v8.getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size >> 20;
  // Allocates too fast for V8 to shrink the heap by itself. Some objects survive, so it would rather grow.
  let recent = [];
  const work = () => {
    if (recent.length > 5) recent = [];
    recent.push(Array.from({ length: 2000 }, (_, index) => String(index).repeat(4).split('', 1)));
  };
  const lightLoad = async (rounds, isDone = () => false) => {
    for (let round = 0; round < rounds && !isDone(); round += 1) await sleep(20, work());
  };
`;

async function run<Result>(program: string, flags: string[] = []) {
  const words = [...flags, '--input-type=module', '--eval', prelude + program];
  const { stdout } = await promisify(execFile)(process.execPath, words);
  return JSON.parse(stdout) as Result;
}

describe('the memory of a server', function () {
  this.timeout(120_000);

  for (const [state, call] of [
    [
      'short of memory',
      `(await import('${source('nodejs/memory-pressure')}')).freeMemoryAbove(128 * 2 ** 20)`,
    ],
    ['lightly loaded', 'manageMemory(50)'],
  ] as const)
    it(`shrinks by the buffers that lay between living ones, if it is ${state}`, async () => {
      const { before, after } = await run<{ before: number; after: number }>(`
        // Every 32nd buffer stays, so that the end of the C heap remains in use.
        const fill = () => Array.from({ length: 4096 }, () => Buffer.alloc(65536, 1)).filter((_, index) => index % 32 === 31);
        ${call};
        globalThis.kept = fill();
        const before = mebibytes();
        await lightLoad(1000, () => mebibytes() < 128);
        console.log(JSON.stringify({ before, after: mebibytes() }));
      `);
      expect(before).to.be.above(256);
      expect(after).to.be.below(128);
    });

  it('gives up a young generation that has grown, although a light load continues', async () => {
    const { before, after } = await run<{ before: number; after: number }>(`
      const grow = () => Array.from({ length: 100_000 }, (_, index) => String(index).repeat(4).split('', 1));
      for (let round = 0; round < 100 && youngMebibytes() < 30; round += 1) grow();
      const before = youngMebibytes();
      manageMemory(50);
      await lightLoad(1000, () => youngMebibytes() < 18);
      console.log(JSON.stringify({ before, after: youngMebibytes() }));
    `);
    expect(before).to.be.at.least(30);
    expect(after).to.be.below(18);
  });

  it('is freed of short-lived buffers without full collections', async () => {
    const fullCollections = await run<number>(
      `
      import { constants, PerformanceObserver } from 'node:perf_hooks';
      import { freeYoungBuffers } from '${source('nodejs/young-buffers')}';
      let count = 0;
      new PerformanceObserver((list) => {
        count += list.getEntries().filter(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR).length;
      }).observe({ entryTypes: ['gc'] });
      freeYoungBuffers(() => undefined);
      const kept = [];
      for (let round = 0; round < 1400; round += 1) {
        // A new heap needs some collections to find its size.
        if (round === 300) count = 0;
        kept[round >> 6] = Buffer.allocUnsafeSlow(2 ** 20);
        await sleep(3);
      }
      console.log(String(count));
    `,
      ['--no-memory-reducer'],
    );
    expect(fullCollections).to.be.below(3);
  });

  it('keeps the flags of V8 as a user has set them', async () => {
    const program = `
      const before = v8.cachedDataVersionTag();
      manageMemory(10);
      await lightLoad(30);
      console.log(String(v8.cachedDataVersionTag() === before));
    `;
    expect(await run(program, ['--heap-growing-percent=77', '--max-semi-space-size=32'])).to.equal(true);
    expect(await run(program), 'without flags').to.equal(false);
  });

  describe('on a future Node.js', () => {
    it('shrinks by dead buffers after each burst', async () => {
      const sizes = await run<number[]>(
        `
        const fill = () => Array.from({ length: 4096 }, () => Buffer.alloc(65536, 1)).filter((_, index) => index % 32 === 31);
        manageMemory(50);
        const sizes = [];
        for (let burst = 0; burst < 3; burst += 1) {
          globalThis.kept = fill();
          await lightLoad(1000, () => mebibytes() < 160);
          sizes.push(mebibytes());
        }
        console.log(JSON.stringify(sizes));
      `,
        [...futureNodeFlags, '--max-old-space-size=128'],
      );
      expect(Math.max(...sizes)).to.be.below(160);
    });

    it('is not collected again and again for a young generation that cannot be shrunk', async () => {
      const collections = await run<number>(
        `
        const grow = () => Array.from({ length: 100_000 }, (_, index) => String(index).repeat(4).split('', 1));
        for (let round = 0; round < 100 && youngMebibytes() < 30; round += 1) grow();
        // Each collection begins with such a buffer.
        let count = 0;
        const { allocUnsafeSlow } = Buffer;
        Buffer.allocUnsafeSlow = (bytes) => (bytes > 2 ** 26 && (count += 1), allocUnsafeSlow(bytes));
        manageMemory(5);
        for (let round = 0; round < 300; round += 1) await sleep(5);
        console.log(String(count));
      `,
        [...futureNodeFlags, '--max-old-space-size=2048'],
      );
      expect(collections).to.be.below(5);
    });
  });

  describe('with a state file', () => {
    let directory: TemporaryDirectory;
    before(async () => (directory = await temporaryDirectory()));
    after(() => directory.remove());

    it('shrinks by the pages of a large commit, once commits are small', async () => {
      const { freed, rows } = await run<{ freed: number; rows: number }>(`
        import { openLmdbTable } from '${source('nodejs/lmdb/table')}';
        import { returnFreedMemory } from '${source('nodejs/allocator')}';
        import { collectAll } from '${source('nodejs/collector')}';
        import { rowsOf, TableBatch } from '${source('runtime/table')}';
        const table = await openLmdbTable(${JSON.stringify(join(directory.path, 'state'))}, { create: true, readOnly: false, expectedBytes: 2 ** 30 });
        let next = 0;
        const commit = (count) => {
          const batch = new TableBatch(table);
          for (let row = 0; row < count; row += 1) batch.put('row ' + next++, 'x'.repeat(4000));
          return table.commit(batch);
        };
        const settled = () => (collectAll(), returnFreedMemory(), mebibytes());
        await commit(5500);
        await commit(1);
        const before = settled();
        const now = performance.now.bind(performance);
        performance.now = () => now() + 60_000;
        await commit(1);
        for (let round = 0; round < 100 && before - settled() < 30; round += 1) await sleep(100);
        const freed = before - settled();
        await commit(1000);
        console.log(JSON.stringify({ freed, rows: [...rowsOf({ table }, 'a', 'z')].length }));
        await table.close();
      `);
      expect(freed).to.be.at.least(30);
      expect(rows).to.equal(6502);
    });
  });
});
