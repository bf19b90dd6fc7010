/**
 * V8 begins a collection after 64 MiB of new buffers, regardless of the size of the heap. glibc then keeps their memory, separately for
 * each thread, so the peaks of all threads add up. A process that is short of memory therefore collects sooner, even while it is
 * saturated, and returns what is free.
 */
import { existsSync, readFileSync } from 'node:fs';
import { returnFreedMemory } from './allocator.js';
import { collectAll } from './collector.js';
import { checkPeriodically } from './process-sleep.js';

const statusPath = '/proc/self/status';
const checkIntervalMs = 50;
/** Without so much growth since the last attempt, another one would free little. */
const growthLimitBytes = 24 * 2 ** 20;
/** Keeps this work within a quarter of the time. */
const pauseFactor = 3;

function anonymousBytes(): number | undefined {
  try {
    return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(statusPath, 'latin1'))?.[1] ?? 0);
  } catch {
    // The process is out of file descriptors.
    return undefined;
  }
}

/** Frees what it can whenever the anonymous memory grows beyond the threshold. Does nothing on systems other than Linux. */
export function freeMemoryAbove(thresholdBytes: number): void {
  if (!existsSync(statusPath)) return;
  let lowestBytes = 0;
  let nextMs = 0;
  const stepBytes = Math.min(growthLimitBytes, thresholdBytes / 8);
  checkPeriodically(checkIntervalMs, () => {
    const bytes = anonymousBytes() ?? lowestBytes;
    lowestBytes = Math.min(lowestBytes, bytes);
    const startMs = performance.now();
    if (bytes < Math.max(thresholdBytes, lowestBytes + stepBytes) || startMs < nextMs) return;
    collectAll();
    returnFreedMemory();
    lowestBytes = anonymousBytes() ?? bytes;
    nextMs = performance.now() + pauseFactor * (performance.now() - startMs);
  });
}
