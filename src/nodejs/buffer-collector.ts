/**
 * V8 begins a collection after 64 MiB of new buffers, regardless of the size of the heap, and more arrive before it ends. The C library
 * seldom returns their memory, so each peak stays. A process with little memory therefore collects sooner while it holds many buffers.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const checkIntervalMs = 50;
const usualBytes = 128 * 2 ** 20;
const growthLimitBytes = 24 * 2 ** 20;
/** Keeps these collections within a quarter of the time. */
const pauseFactor = 3;

function collector(): () => void {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  // Cached code is valid only for the flags with which it was compiled.
  setFlagsFromString('--no-expose-gc');
  return collect;
}

export function collectBuffersEarly(): void {
  let collect: (() => void) | undefined;
  let lowestBytes = Infinity;
  let nextMs = 0;
  setInterval(() => {
    const bytes = getHeapStatistics().external_memory;
    lowestBytes = Math.min(lowestBytes, bytes);
    const startMs = performance.now();
    if (bytes < Math.max(usualBytes, lowestBytes + growthLimitBytes) || startMs < nextMs) return;
    collect ??= collector();
    collect();
    // Buffers are freed in the background, so only later checks see what is left.
    lowestBytes = bytes;
    nextMs = performance.now() + pauseFactor * (performance.now() - startMs);
  }, checkIntervalMs).unref();
}
