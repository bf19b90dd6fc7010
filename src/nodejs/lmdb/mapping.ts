// LMDB reads a file through one memory map, which must cover every page that a commit will use. A map only reserves addresses, but
// `ulimit -v` limits these too. The library enlarges a map that is too small, but it keeps the old ones, and crashes if the system
// refuses. So a table gets a larger map by opening its file again, before the commit that could need it.

import { constants } from 'node:os';
import { TableBatch } from '../../runtime/table.js';
import { spareAddressBytes } from '../memory.js';
import { openDatabase, type Database } from './database.js';

export interface Mapping {
  readonly database: Database;
  readonly bytes: number;
}

/** For the list of free pages, and to keep a small file from being opened again and again. */
const slackBytes = 16 * 2 ** 20;
const expectedLimitBytes = process.arch.endsWith('64') ? 2 ** 37 : 2 ** 28;

/** The size that a file can reach with a commit, which copies the pages on the path to each change, and fills new ones in part. */
export function reachBytes(fileBytes: number, pageBytes: number, batch: TableBatch): number {
  const changeCount = TableBatch.changeCountOf(batch);
  return fileBytes + Math.min(fileBytes, 4 * pageBytes * changeCount) + 4 * batch.bytes + slackBytes;
}

/** Opens a file with a map of at least `leastBytes`, and with room to grow as far as the addresses of the process allow. */
export function mapFile(path: string, readOnly: boolean, leastBytes: number, expectedBytes = 0): Mapping {
  const wantedBytes = Math.max(2 * (leastBytes + slackBytes), Math.min(expectedBytes, expectedLimitBytes));
  // The other half is left to a second file, which a transfer or a defragmentation writes.
  const ampleBytes = Math.max(1.25 * leastBytes, Math.min(wantedBytes, spareAddressBytes() / 2));
  for (const size of readOnly ? [leastBytes] : [ampleBytes, leastBytes]) {
    const bytes = Math.ceil((size + 1) / 2 ** 20) * 2 ** 20;
    try {
      return { database: openDatabase(path, readOnly, bytes), bytes };
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === constants.errno.ENOMEM)) throw error;
    }
  }
  throw new Error(
    `cannot map ${leastBytes} bytes into memory; raise the limit of the address space (ulimit -v)`,
  );
}
