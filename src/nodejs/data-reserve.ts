/** A trail and backups can share the file system of the data. They leave a reserve of it free, so that they never make writes fail. */

import { diskSpace } from './disk-space.js';
import type { FileThread } from './file-thread.js';

/** The log and the snapshots of a small store fit, and so do the writes of the seconds until the reserve is measured again. */
const leastReserveBytes = 256 * 2 ** 20;

export interface DataPlace {
  readonly directory: string;
  /** A defragmentation, or the receipt of a snapshot, needs as much again. */
  readonly storeBytes: number;
}

export interface Room {
  /** The free space beyond the reserve. It is negative if a part of the reserve is used. */
  readonly spareBytes: number;
  readonly reserveBytes: number;
}

const unlimited: Room = { spareBytes: Infinity, reserveBytes: 0 };

/** Never rejects. The room is unlimited on another file system than that of the data, and if it cannot be measured. */
export async function roomIn(
  directory: string,
  thread: FileThread,
  data: DataPlace | undefined,
): Promise<Room> {
  if (data === undefined) return unlimited;
  try {
    const own = await thread.stat(directory);
    if (own.dev !== (await thread.stat(data.directory)).dev) return unlimited;
    const { freeBytes, sizeBytes } = await diskSpace(data.directory);
    const reserveBytes = Math.min(leastReserveBytes + data.storeBytes, sizeBytes / 2);
    return sizeBytes > 0 ? { spareBytes: freeBytes - reserveBytes, reserveBytes } : unlimited;
  } catch {
    return unlimited;
  }
}
