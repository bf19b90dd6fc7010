import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';
import { setV8Flag } from './v8-flags.js';

// Compiling a bundle takes a third of a start, and the cache of Node.js needs a writable folder. A bundle is a script in ASCII whose value is a `Program`.

type Program = (require: NodeJS.Require, module: { exports?: unknown }, bundleUrl: string) => void;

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

/** Compiles every function of a bundle, and stores the bytecode beside it. */
export function writeCodeCache(path: string): void {
  const source = readFileSync(path);
  setV8Flag('--no-lazy');
  const script = new Script(source.toString('latin1'), { filename: path });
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
  return new Script(source.toString('latin1'), { filename: path, ...(cachedData && { cachedData }) });
}

/** Returns the exports of the bundle. */
export function runBundle(url: URL): unknown {
  const module: { exports?: unknown } = {};
  const program = compileBundle(fileURLToPath(url)).runInThisContext() as Program;
  program(createRequire(url), module, url.href);
  return module.exports;
}
