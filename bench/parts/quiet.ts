/** Measures what a new cluster costs without requests, and what it writes under a light load. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { runSlices } from '../load/slices.js';
import { addCell, formatted } from '../report.js';
import type { Cluster } from '../systems/system.js';
import { exactCpuMeter, machineWrittenBytes, meanMemoryDuring } from '../systems/usage.js';
import { note, type Run, type Subject } from './run.js';

const heading = 'A member of a quiet cluster';
/** A store gets this time to return the memory of its start. */
const settleMs = 40_000;
const measuredSeconds = 20;
const putsPerSecond = 5;

async function measureIdle(subject: Subject, { processes }: Cluster, seconds: number): Promise<void> {
  const usedCpuMs = exactCpuMeter(processes);
  const { anonymousBytes } = await meanMemoryDuring(sleep(1000 * seconds), processes);
  const cpuMs = usedCpuMs() / processes.length / seconds;
  addCell(subject, heading, 'Idle: CPU time, ms per second', formatted(cpuMs));
  addCell(subject, heading, 'Idle: anonymous memory, MiB', formatted(anonymousBytes / 2 ** 20));
}

async function measureWrites(run: Run, subject: Subject, cluster: Cluster, seconds: number): Promise<void> {
  const count = seconds * putsPerSecond;
  const beforeBytes = machineWrittenBytes();
  await runSlices(run.workspace, [cluster], { workload: 'put', slices: 1, count, perSecond: putsPerSecond });
  const cell = formatted((machineWrittenBytes() - beforeBytes) / cluster.processes.length / count / 1024);
  addCell(subject, heading, 'Five puts per second: disk writes, KiB per put', cell);
  note(`quiet: ${cell} KiB per put with ${subject.name}`);
}

export async function measureQuiet(run: Run): Promise<void> {
  const seconds = Math.ceil(measuredSeconds * run.scale);
  const started = await Promise.all(
    run.subjects.map(async (subject) => ({
      subject,
      cluster: await subject.start(join(run.directory, subject.name)),
    })),
  );
  await sleep(settleMs * run.scale);
  await Promise.all(started.map(({ subject, cluster }) => measureIdle(subject, cluster, seconds)));
  for (const { subject, cluster } of started) await measureWrites(run, subject, cluster, seconds);
}
