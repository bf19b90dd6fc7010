import type { Script } from 'node:vm';
import { setV8Flag } from './v8-flags.js';

// Compiling a bundle takes a third of a start, and the cache of Node.js needs a writable folder. A bundle is a script in ASCII whose value
// is a `Program`. A folder beside it can hold the same code as many such scripts, its chunks.

// An `import` of a built-in module evaluates all of its lazy exports, which would add a tenth to the time of a client command.
const { globSync, readFileSync, writeFileSync } = process.getBuiltinModule('node:fs');
const { createRequire } = process.getBuiltinModule('node:module');
const { dirname, join } = process.getBuiltinModule('node:path');
const { fileURLToPath } = process.getBuiltinModule('node:url');
const vm = process.getBuiltinModule('node:vm');
const { crc32 } = process.getBuiltinModule('node:zlib');

interface Module {
  exports?: unknown;
}

type Program = (require: (specifier: string) => unknown, module: Module, bundleUrl: string) => void;

export const chunkFolderOf = (path: string): string => path.replace(/\.cjs$/, '');

const checksumBytes = 4;
const cachePathOf = (path: string): string => `${path}.cache`;

/** V8 compares only its version, its flags and the length of the source, and would run damaged bytecode. */
const checksumOf = (source: Buffer, code: Buffer): number =>
  crc32(code, crc32(source, crc32(`${process.version} ${process.platform} ${process.arch}`)));

/** Returns undefined unless the cache is intact and was written for this source by this version of Node.js. */
function cachedCode(path: string, source: Buffer): Buffer | undefined {
  try {
    const file = readFileSync(cachePathOf(path));
    const code = file.subarray(checksumBytes);
    return file.readUInt32LE(0) === checksumOf(source, code) ? code : undefined;
  } catch {
    return undefined;
  }
}

/** Compiles every function of a bundle, and stores the bytecode beside it and each of its chunks. */
export function writeCodeCache(path: string): void {
  const folder = chunkFolderOf(path);
  const others = globSync('*.cjs', { cwd: folder }).map((name) => join(folder, name));
  for (const chunk of [path, ...others]) writeChunkCache(chunk);
}

function writeChunkCache(path: string): void {
  const source = readFileSync(path);
  setV8Flag('--no-lazy');
  const script = new vm.Script(source.toString('latin1'), { filename: path });
  // The cache records the flags, which must be those of the processes that load it.
  setV8Flag('--lazy');
  const code = script.createCachedData();
  const checksum = Buffer.alloc(checksumBytes);
  checksum.writeUInt32LE(checksumOf(source, code));
  writeFileSync(cachePathOf(path), Buffer.concat([checksum, code]));
}

/** `cachedDataRejected` of the result is false if the cache was used. */
export function compileBundle(path: string): Script {
  const source = readFileSync(path);
  const cachedData = cachedCode(path, source);
  return new vm.Script(source.toString('latin1'), { filename: path, ...(cachedData && { cachedData }) });
}

/** Returns the exports of the bundle. @param firstChunk runs in its place; each further chunk is read when it is first required */
export function runBundle(url: URL, firstChunk?: string): unknown {
  const requireExternal = createRequire(url);
  const modules = new Map<string, Module>();
  const load = (path: string): unknown => {
    const loaded = modules.get(path);
    if (loaded !== undefined) return loaded.exports;
    const require = (specifier: string): unknown =>
      specifier.startsWith('.') ? load(join(dirname(path), specifier)) : requireExternal(specifier);
    const module: Module = {};
    const program = compileBundle(path).runInThisContext() as Program;
    program(require, module, url.href);
    // Imports are never circular, so a chunk is registered only once it has run without an error.
    modules.set(path, module);
    return module.exports;
  };
  const whole = fileURLToPath(url);
  return load(firstChunk === undefined ? whole : join(chunkFolderOf(whole), firstChunk));
}
