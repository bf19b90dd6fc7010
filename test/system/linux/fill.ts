import { closeSync, openSync, writeSync } from 'node:fs';

/** Writes zeros until the disk is full. */
export function fill(path: string): number {
  const file = openSync(path, 'a');
  let bytes = 0;
  try {
    for (const size of [1024 * 1024, 4096]) {
      const zeros = Buffer.alloc(size);
      try {
        for (;;) bytes += writeSync(file, zeros);
      } catch (error) {
        if (!(error instanceof Error && 'code' in error && error.code === 'ENOSPC')) throw error;
      }
    }
  } finally {
    closeSync(file);
  }
  return bytes;
}
