import { setTimeout as sleep } from 'node:timers/promises';

/**
 * Bytes of the heap and of external memory, which contains the values, after two garbage collections. Requires
 * `--expose-gc`.
 */
export async function settledHeapBytes(): Promise<number> {
  if (globalThis.gc === undefined) throw new Error('run node with --expose-gc');
  for (let collection = 0; collection < 2; collection += 1) {
    // Buffers of sent messages are released in later turns.
    await sleep(50);
    globalThis.gc();
  }
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}
