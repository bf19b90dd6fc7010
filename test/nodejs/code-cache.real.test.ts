import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { temporaryDirectory } from '../system/processes/temporary-directory.js';
import { futureNodeFlags } from '../support/future-node.js';

const library = new URL('../../src/nodejs/code-cache.js', import.meta.url).href;

/** The cache depends on the flags of V8, and V8 remembers the scripts that it has compiled, so each step needs a process. */
async function evaluate(expression: string, path: string, ...flags: string[]) {
  const script = `import * as cache from '${library}'; const path = process.argv[1]; console.log(${expression})`;
  const words = [...flags, '--input-type=module', '--eval', script, path];
  return (await promisify(execFile)(process.execPath, words)).stdout.trim();
}

const isCached = 'cache.compileBundle(path).cachedDataRejected === false';
const outcome = `JSON.stringify([${isCached}, cache.runBundle(new URL(path, 'file://'))])`;
const programOf = (value: number) => `(function (require, module) { module.exports = (() => ${value})(); })`;

describe('the code cache of a bundle', () => {
  it('is used by the command', async () => {
    const bundle = fileURLToPath(new URL('../../src/cli/main.bundle.cjs', import.meta.url));
    expect(await evaluate(isCached, bundle)).to.equal('true');
  });

  it('is ignored if it is damaged, missing, or made for another source or other flags', async () => {
    const directory = await temporaryDirectory();
    try {
      const path = join(directory.path, 'program.cjs');
      writeFileSync(path, programOf(1));
      await evaluate('cache.writeCodeCache(path)', path);
      const intact = readFileSync(`${path}.cache`);
      expect(await evaluate(outcome, path)).to.equal('[true,1]');
      // This flag changes the bytecode. Later versions of V8 accept a cache despite flags that do not, such as the size of the heap.
      expect(await evaluate(outcome, path, '--no-ignition-reo')).to.equal('[false,1]');
      writeFileSync(path, programOf(2));
      expect(await evaluate(outcome, path)).to.equal('[false,2]');
      writeFileSync(path, programOf(1));
      const flipped = intact.map((byte, index) => (index === intact.length - 1 ? ~byte : byte));
      for (const damaged of [flipped, intact.subarray(0, 100), '']) {
        writeFileSync(`${path}.cache`, damaged);
        expect(await evaluate(outcome, path)).to.equal('[false,1]');
      }
      rmSync(`${path}.cache`);
      expect(await evaluate(outcome, path)).to.equal('[false,1]');
    } finally {
      await directory.remove();
    }
  });

  it('covers each chunk, which runs once and only when it is required', async () => {
    const directory = await temporaryDirectory();
    try {
      const path = join(directory.path, 'program.cjs');
      const chunk = join(directory.path, 'program', 'chunk.cjs');
      const chunkOf = (value: string) => `(function (require, module) { module.exports = ${value}; })`;
      mkdirSync(join(directory.path, 'program'));
      writeFileSync(path, chunkOf("require('./program/chunk.cjs') + require('./program/other.cjs')"));
      writeFileSync(chunk, chunkOf('globalThis.runs = (globalThis.runs ?? 0) + 1'));
      writeFileSync(join(directory.path, 'program', 'other.cjs'), chunkOf("require('./chunk.cjs')"));
      writeFileSync(join(directory.path, 'program', 'unused.cjs'), chunkOf('process.exit(1)'));
      await evaluate('cache.writeCodeCache(path)', path);
      expect(await evaluate(outcome, path)).to.equal('[true,2]');
      expect(await evaluate(isCached, chunk)).to.equal('true');
    } finally {
      await directory.remove();
    }
  });

  it('is written and used on a future Node.js', async () => {
    const directory = await temporaryDirectory();
    try {
      const path = join(directory.path, 'program.cjs');
      writeFileSync(path, programOf(1));
      await evaluate('cache.writeCodeCache(path)', path, ...futureNodeFlags);
      expect(await evaluate(outcome, path, ...futureNodeFlags)).to.equal('[true,1]');
    } finally {
      await directory.remove();
    }
  });
});
