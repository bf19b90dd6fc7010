import { statfs } from 'node:fs/promises';

export interface DiskSpace {
  /** Without the reserve for root. */
  readonly freeBytes: number;
  readonly sizeBytes: number;
}

/** Measures the file system that contains a path. @throws an error of the file system */
export async function diskSpace(path: string): Promise<DiskSpace> {
  const { frsize, bsize, bavail, blocks } = await statfs(path);
  // Blocks are counted in units of `frsize`, which Node.js 26.0 lacks. On virtiofs, `bsize` is 256 times as large.
  const unitBytes = frsize || bsize;
  return { freeBytes: bavail * unitBytes, sizeBytes: blocks * unitBytes };
}
