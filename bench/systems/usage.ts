import type { ChildProcess } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

/** Linux counts processor time in this unit, on all common machines. */
const ticksPerSecond = 100;

/** Seconds of processor time in the text of /proc/PID/stat. The name of the program may contain spaces and brackets. */
export function cpuSeconds(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond;
}

/** The highest resident memory in the text of /proc/PID/status. */
export function peakBytes(status: string): number {
  return Number(/^VmHWM:\s+(\d+) kB$/m.exec(status)?.[1] ?? NaN) * 1024;
}

const procFile = ({ pid = 0 }: ChildProcess, name: string): string =>
  readFileSync(`/proc/${pid}/${name}`, 'utf8');

export const cpuSecondsOf = (processes: readonly ChildProcess[]): number =>
  processes.reduce((sum, child) => sum + cpuSeconds(procFile(child, 'stat')), 0);

/** The peak of the largest process. */
export const peakBytesOf = (processes: readonly ChildProcess[]): number =>
  Math.max(...processes.map((child) => peakBytes(procFile(child, 'status'))));

/** Three idle replicas take less of a processor, and one that writes a snapshot takes more. */
const idleShare = 0.35;
const idleWindowMs = 500;
const idleLimitWindows = 120;

/** Waits until servers have ended their work in the background, for at most a minute. */
export async function untilIdle(readCpuSeconds: () => number): Promise<void> {
  let before = readCpuSeconds();
  for (let window = 0; window < idleLimitWindows; window += 1) {
    await sleep(idleWindowMs);
    const after = readCpuSeconds();
    if ((after - before) * 1000 < idleShare * idleWindowMs) return;
    before = after;
  }
}
