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

const sumOf = (processes: readonly ChildProcess[], file: string, read: (text: string) => number): number =>
  processes.reduce((sum, { pid }) => sum + read(readFileSync(`/proc/${pid ?? 0}/${file}`, 'utf8')), 0);

export const cpuSecondsOf = (processes: readonly ChildProcess[]) => sumOf(processes, 'stat', cpuSeconds);
export const peakBytesOf = (processes: readonly ChildProcess[]) => sumOf(processes, 'status', peakBytes);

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
