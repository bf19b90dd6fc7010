import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { freeMemoryAbove, freeMemoryWhenIdle } from './memory-pressure.js';

/** Of the usable heap. This makes 70 % of the memory of a container. */
const pressureFactor = 1.4;
/** The program and its fixed buffers can take this much, however small the heap is. */
const leastPressureBytes = 192 * 2 ** 20;
/** A collection without requests in progress makes V8 discard their optimized code, so a short pause in the load must not cause one. */
const idlePeriodMs = 120_000;

/** In a smaller container, the kernel can kill a replica under ordinary writes. */
export const leastMemoryBytes = 256 * 2 ** 20;

/** The memory of the machine or container. */
export const memoryLimitBytes = (): number => Math.min(totalmem(), process.constrainedMemory() || Infinity);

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

/**
 * Lets the heap grow to four times its live data between full collections, which is the most that V8 would choose. It counts buffers
 * against that room, so with its own choice, large writes cause several full collections a second. The heap limit still applies.
 * A small heap only doubles, because it would otherwise always reach that limit, and leave a container no page cache.
 */
export function spaceOutCollections(): void {
  const isSmall = usableHeapBytes() < 2 ** 29;
  const pressureBytes = Math.max(leastPressureBytes, pressureFactor * usableHeapBytes());
  if (isSmall) freeMemoryAbove(Math.min(pressureBytes, (pressureFactor * memoryLimitBytes()) / 2));
  freeMemoryWhenIdle(idlePeriodMs);
  if (!process.execArgv.some((flag) => /^--heap.growing.percent/.test(flag)))
    setFlagsFromString(`--heap-growing-percent=${isSmall ? 100 : 300}`);
}
