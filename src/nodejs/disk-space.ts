/**
 * Linux counts the blocks of a file system in units of `frsize`. Its `bsize` is the best size of a transfer, which is 256 times as
 * large on virtiofs. Only recent versions of Node.js report `frsize`, so the others ask the C library. On macOS, `bsize` is the unit.
 */
import type { StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { libcFunction } from './libc.js';

export interface DiskSpace {
  /** Without the reserve for root. */
  readonly freeBytes: number;
  readonly sizeBytes: number;
}

/** Measures the file system that contains a path. @throws an error of the file system */
export async function diskSpace(path: string): Promise<DiskSpace> {
  const stats = await statfs(path);
  const unitBytes = reportedUnitBytes(stats) ?? libcUnitBytes(path) ?? stats.bsize;
  return { freeBytes: stats.bavail * unitBytes, sizeBytes: stats.blocks * unitBytes };
}

/** With a libuv that is older than itself, Node.js may have the field but no value for it. */
const reportedUnitBytes = (stats: StatsFs): number | undefined =>
  'frsize' in stats && typeof stats.frsize === 'number' && stats.frsize > 0 ? stats.frsize : undefined;

/** The call blocks the thread, and a disk can hang later, so it is made only once for each path. */
const unitBytesByPath = new Map<string, number>();

/** More than `struct statvfs` takes in glibc and musl. In both, it begins with `f_bsize` and `f_frsize` of type `unsigned long`. */
const structWords = 64;

function libcUnitBytes(path: string): number | undefined {
  if (process.platform !== 'linux') return undefined;
  const known = unitBytesByPath.get(path);
  if (known !== undefined) return known;
  const struct = process.arch.endsWith('64') ? new BigUint64Array(structWords) : new Uint32Array(structWords);
  try {
    libcFunction('int statvfs(const char *, void *)')(path, struct);
  } catch {
    // This system has no binary of koffi, or the path has been removed.
    return undefined;
  }
  const unitBytes = Number(struct[1]);
  unitBytesByPath.set(path, unitBytes);
  return unitBytes;
}
