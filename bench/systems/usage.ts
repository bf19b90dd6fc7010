import type { ChildProcess } from 'node:child_process';
import { globSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** Linux counts processor time in this unit, on all common machines. */
const ticksPerSecond = 100;

/** Seconds of processor time in the text of /proc/PID/stat. The name of the program may contain spaces and brackets. */
export function cpuSeconds(stat: string): number {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond;
}

export interface Memory {
  /** Heaps, stacks and buffers, which the system cannot reclaim without swap. */
  readonly anonymousBytes: number;
  /** The resident pages of the program and of the database, also if they are on a tmpfs. */
  readonly mappedBytes: number;
}

/** The resident memory in the text of /proc/PID/status. */
export function residentMemory(status: string): Memory {
  const lines = status.split('\n').map((line) => line.split(':'));
  const bytesOf = (field: string): number =>
    1024 * Number.parseInt(lines.find(([name]) => name === field)?.[1] ?? '', 10);
  return { anonymousBytes: bytesOf('RssAnon'), mappedBytes: bytesOf('RssFile') + bytesOf('RssShmem') };
}

const procFile = ({ pid = 0 }: ChildProcess, name: string): string =>
  readFileSync(`/proc/${pid}/${name}`, 'utf8');

export const cpuSecondsOf = (processes: readonly ChildProcess[]): number =>
  processes.reduce((sum, child) => sum + cpuSeconds(procFile(child, 'stat')), 0);

/** Returns a function that gives the CPU time since this call, for processes that use less than a tick. Threads that end do not count. */
export function exactCpuMeter(processes: readonly ChildProcess[]): () => number {
  const read = (): [string, number][] =>
    processes
      .flatMap(({ pid = 0 }) => globSync(`/proc/${pid}/task/*/schedstat`))
      .map((path) => [path, Number.parseInt(readFileSync(path, 'utf8'), 10) / 1e6]);
  const beforeMs = new Map(read());
  return () => read().reduce((sum, [path, ms]) => sum + ms - (beforeMs.get(path) ?? 0), 0);
}

/** The counter of a process would include a whole large page of the cache for each small write. */
export const machineWrittenBytes = (): number =>
  1024 * Number(/^pgpgout (\d+)/m.exec(readFileSync('/proc/vmstat', 'utf8'))?.[1]);

export interface Resources {
  readonly anonymousBytes: number;
  readonly descriptors: number;
  readonly files: number;
  readonly fileBytes: number;
}

/** What a running member holds at present. */
export function resourcesOf(child: ChildProcess, dataDirectory: string): Resources {
  const files = readdirSync(dataDirectory, { recursive: true, encoding: 'utf8' })
    // The member can delete a file meanwhile.
    .map((name) => statSync(join(dataDirectory, name), { throwIfNoEntry: false }))
    .filter((file) => file !== undefined);
  return {
    anonymousBytes: residentMemory(procFile(child, 'status')).anonymousBytes,
    descriptors: readdirSync(`/proc/${child.pid ?? 0}/fd`).length,
    files: files.length,
    fileBytes: files.reduce((sum, { size }) => sum + size, 0),
  };
}

const sampleIntervalMs = 100;

const combined = (all: readonly Memory[], combine: (values: number[]) => number): Memory => ({
  anonymousBytes: combine(all.map(({ anonymousBytes }) => anonymousBytes)),
  mappedBytes: combine(all.map(({ mappedBytes }) => mappedBytes)),
});

const highest = (values: number[]): number => Math.max(0, ...values);
const mean = (values: number[]): number => values.reduce((sum, value) => sum + value, 0) / values.length;

/** Samples the largest process until some work has ended. */
async function memoryDuring(work: Promise<unknown>, processes: readonly ChildProcess[]): Promise<Memory[]> {
  const ended = work.then(() => true);
  const samples: Memory[] = [];
  for (let hasEnded = false; !hasEnded;) {
    hasEnded = await Promise.race([ended, sleep(sampleIntervalMs, false)]);
    // The work reports a process that has exited.
    const running = processes.filter(({ exitCode, signalCode }) => (exitCode ?? signalCode) === null);
    const memories = running.map((child) => residentMemory(procFile(child, 'status')));
    samples.push(combined(memories, highest));
  }
  return samples;
}

/** The peaks are sampled, because Linux records only the peak of their sum. */
export const peakMemoryDuring = async (
  work: Promise<unknown>,
  processes: readonly ChildProcess[],
): Promise<Memory> => combined(await memoryDuring(work, processes), highest);

export const meanMemoryDuring: typeof peakMemoryDuring = async (work, processes) =>
  combined(await memoryDuring(work, processes), mean);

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
