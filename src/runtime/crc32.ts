/** The checksum of all files and transfers. The zlib of some builds of Node.js takes twenty times as long as the CPU needs. */
import { createRequire } from 'node:module';
import { crc32 as plainCrc32 } from 'node:zlib';

type Crc32 = (bytes: Uint8Array, seed: number) => number;

const library = '@node-rs/crc32';
/** For fewer bytes, the call of the library costs more than it saves. */
const longBytes = 512;

/** On Linux without `ldd`, the loader of the library would write a diagnostic report, which waits for all threads. */
const binaries =
  process.platform === 'linux'
    ? ['gnu', 'musl'].map((libc) => `${library}-linux-${process.arch}-${libc}`)
    : [library];

const hasCrc32 = (loaded: unknown): loaded is { crc32: Crc32 } =>
  typeof loaded === 'object' && loaded !== null && 'crc32' in loaded;

/** Returns the function of the first package that loads, or that of zlib. */
export function loadCrc32(packages = binaries): Crc32 {
  for (const name of packages) {
    try {
      const loaded: unknown = createRequire(createRequire(import.meta.url).resolve(library))(name);
      if (hasCrc32(loaded)) return loaded.crc32;
    } catch {
      // This system has no such binary.
    }
  }
  return plainCrc32;
}

let fastCrc32: Crc32 | undefined;

export const crc32 = (bytes: Uint8Array | string, seed = 0): number =>
  bytes.length < longBytes || typeof bytes === 'string'
    ? plainCrc32(bytes, seed)
    : (fastCrc32 ??= loadCrc32())(bytes, seed);
