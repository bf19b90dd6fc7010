/** Through the map, each page outside the page cache is a read of its own that blocks the thread. Long reads of the file are much faster. */

import { open } from 'node:fs/promises';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { memoryLimitBytes } from '../memory.js';

const blockBytes = 4 * 2 ** 20;

/** Reads a file into the page cache, unless its end would displace its start there. */
export async function preloadFile(path: string, fileBytes: number, signal: CancelSignal): Promise<void> {
  if (fileBytes > memoryLimitBytes() / 2) return;
  const block = Buffer.allocUnsafeSlow(blockBytes);
  const file = await open(path, 'r');
  try {
    for (let offset = 0; offset < fileBytes && !signal.aborted; offset += blockBytes)
      await file.read(block, 0, blockBytes, offset);
  } finally {
    await file.close();
  }
}
