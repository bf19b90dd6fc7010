/**
 * V8 begins a collection after 64 MiB of new buffers, regardless of the size of the heap. glibc then keeps their memory, separately for
 * each thread, so the peaks of all threads add up. A process that is short of memory, or idle, therefore collects sooner, and returns
 * what is free.
 */
import type * as Koffi from 'koffi';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const statusPath = '/proc/self/status';
const checkIntervalMs = 50;
/** Without so much growth since the last attempt, another one would free little. */
const growthLimitBytes = 24 * 2 ** 20;
/** Keeps this work within a quarter of the time. */
const pauseFactor = 3;
/** The share of the time that the event loop of an idle process works. */
const idleUtilization = 0.1;
/** Collecting a larger heap at once would delay heartbeats. */
const idleHeapLimitBytes = 256 * 2 ** 20;

function collector(): () => void {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void;
  // Cached code is valid only for the flags with which it was compiled.
  setFlagsFromString('--no-expose-gc');
  return () => {
    collect();
    // V8 frees buffers in the background, and the next collection waits for that.
    collect({ type: 'minor' });
  };
}

function trimmer(): () => void {
  try {
    const koffi = createRequire(import.meta.url)('koffi') as typeof Koffi;
    const trim = koffi.load('libc.so.6').func('int malloc_trim(size_t)');
    return () => void trim(0);
  } catch {
    // Only glibc has this function, and needs it.
    return () => undefined;
  }
}

let collect: (() => void) | undefined;
let trim: (() => void) | undefined;

function freeMemory(): void {
  collect ??= collector();
  trim ??= trimmer();
  collect();
  trim();
}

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
  setInterval(() => {
    const bytes = anonymousBytes() ?? lowestBytes;
    lowestBytes = Math.min(lowestBytes, bytes);
    const startMs = performance.now();
    if (bytes < Math.max(thresholdBytes, lowestBytes + stepBytes) || startMs < nextMs) return;
    freeMemory();
    lowestBytes = anonymousBytes() ?? bytes;
    nextMs = performance.now() + pauseFactor * (performance.now() - startMs);
  }, checkIntervalMs).unref();
}

/** Frees what a load has left behind, after a period with hardly any work. Does nothing on systems other than Linux. */
export function freeMemoryWhenIdle(periodMs: number): void {
  if (!existsSync(statusPath)) return;
  let lowestBytes = anonymousBytes() ?? 0;
  let before = performance.eventLoopUtilization();
  setInterval(() => {
    const isIdle = performance.eventLoopUtilization(before).utilization < idleUtilization;
    before = performance.eventLoopUtilization();
    const bytes = anonymousBytes() ?? lowestBytes;
    lowestBytes = Math.min(lowestBytes, bytes);
    if (!isIdle || bytes < lowestBytes + growthLimitBytes) return;
    if (getHeapStatistics().used_heap_size > idleHeapLimitBytes) return;
    freeMemory();
    lowestBytes = anonymousBytes() ?? bytes;
  }, periodMs).unref();
}
