/**
 * Long values pass through several buffers, but leave few objects, so the young generation rarely fills. V8 would free their dead buffers
 * in several full collections a second, which cost as much CPU time as the requests. A young collection frees them for far less, and soon
 * enough for new buffers to reuse their pages.
 */
import { getHeapStatistics } from 'node:v8';
import { collectYoung } from './collector.js';
import { processSleep } from './process-sleep.js';

const growthLimitBytes = 8 * 2 ** 20;
/** With less growth than this, each check comes twice as late as the one before. */
const busyGrowthBytes = 2 ** 20;
const shortestIntervalMs = 10;
const longestIntervalMs = 100;

/** From now on, collects the young generation whenever buffers have grown by 8 MiB. */
export function freeYoungBuffers(beforeCollection: () => void): void {
  let lowestBytes = Infinity;
  let lastBytes = Infinity;
  let intervalMs = longestIntervalMs;
  const check = (): void => {
    const bytes = getHeapStatistics().external_memory;
    const isBusy = bytes - lastBytes >= busyGrowthBytes;
    intervalMs = isBusy ? shortestIntervalMs : Math.min(2 * intervalMs, longestIntervalMs);
    lastBytes = bytes;
    lowestBytes = Math.min(lowestBytes, bytes);
    if (bytes >= lowestBytes + growthLimitBytes) {
      lowestBytes = bytes;
      beforeCollection();
      collectYoung();
    }
    processSleep.timer(intervalMs, check);
  };
  check();
}
