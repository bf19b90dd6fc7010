import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { cgroupLimitBytes } from './cgroup.js';

/** In a smaller container, the kernel can kill a replica under ordinary writes. */
export const leastMemoryBytes = 256 * 2 ** 20;

/** The memory of the machine or container. */
export const memoryLimitBytes = (): number =>
  Math.min(totalmem(), process.constrainedMemory() || Infinity, cgroupLimitBytes());

/** V8 reports its limit with the young generation, which holds no lasting data and can be larger than a small old one. */
function oldSpaceFlagBytes(): number {
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ');
  const last = (flag: RegExp): number => Number([...flags.replaceAll('_', '-').matchAll(flag)].at(-1)?.[1]);
  const percent = last(/--max-old-space-size-percentage[= ]"?([\d.]+)/g);
  const mebibytes = last(/--max-old-space-size="?(\d+)/g);
  return percent > 0 ? (percent / 100) * memoryLimitBytes() : mebibytes * 2 ** 20 || Infinity;
}

/** The heap size at which this process would exit now. Room that the young generation does not use is of no help to the old one. */
export function heapLimitBytes(): number {
  const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space');
  return Math.min(getHeapStatistics().heap_size_limit, oldSpaceFlagBytes() + (young?.space_size ?? 0));
}

/** The heap that this process can fill. Half of the machine or container is left to buffers and to the garbage collector. */
export function usableHeapBytes(): number {
  return Math.floor(
    Math.min(getHeapStatistics().heap_size_limit, oldSpaceFlagBytes(), memoryLimitBytes() / 2),
  );
}

/** The addresses that `ulimit -v` leaves for mapped files, after a reserve for the heap and for buffers. */
export function spareAddressBytes(): number {
  try {
    const limit = /^Max address space +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1];
    if (limit === undefined) return Infinity;
    const usedKibibytes = /^VmSize:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1];
    const freeBytes = Number(limit) - 1024 * Number(usedKibibytes ?? 0);
    return Math.floor(Math.max(freeBytes / 2, freeBytes - 2 * usableHeapBytes()));
  } catch {
    // Only Linux has these files.
    return Infinity;
  }
}
