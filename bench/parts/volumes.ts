/** Measures the latency of an everyday load while each member has an imitated cloud volume, which its log shares with its background work. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { runSlices, type Load, type Measured } from '../load/slices.js';
import { addCell, formatted } from '../report.js';
import { goProgram } from '../systems/programs.js';
import { note, type Run, type Subject } from './run.js';

const heading = 'Cloud volumes, 150 updates per second: p50 / p99, ms';
const volumes = [
  { title: '2 ms, 3,000 IOPS, 125 MB/s', flags: ['-latency=2ms', '-iops=3000', '-mb=125'] },
  { title: '8 ms, 500 IOPS, 60 MB/s', flags: ['-latency=8ms', '-iops=500', '-mb=60'] },
] as const;
const perSecond = 150;

class MountFailure extends Error {}

/** The workspace must not own a volume, because a killed one stays mounted. Each unmounts itself when its standard input ends. */
class Mounts {
  readonly #unmounts: (() => Promise<unknown>)[] = [];

  constructor(private readonly flags: readonly string[]) {}

  /** Returns the directory of a new volume. @throws MountFailure */
  async add(): Promise<string> {
    const child = spawn(goProgram('volume'), this.flags, { stdio: ['pipe', 'pipe', 'inherit'] });
    const closed = once(child, 'close');
    this.#unmounts.push(() => {
      child.stdin.destroy();
      return closed;
    });
    for await (const directory of createInterface(child.stdout)) return directory;
    throw new MountFailure();
  }

  async close(): Promise<void> {
    await Promise.all(this.#unmounts.map((unmount) => unmount()));
  }
}

async function measureSubject(run: Run, subject: Subject, data: string, mounts: Mounts): Promise<Measured> {
  const { workspace, scale } = run;
  mkdirSync(data, { recursive: true });
  for (const member of ['1', '2', '3']) symlinkSync(await mounts.add(), join(data, member));
  const cluster = await subject.start(data);
  const keys = Math.ceil(25_000 * scale);
  const measure = async (load: Pick<Load, 'workload' | 'count'> & Partial<Load>): Promise<Measured> => {
    const common = { slices: 1, prefix: '/v/', keys, valueBytes: 4096 };
    const [measured] = await runSlices(workspace, [cluster], { ...common, ...load });
    if (measured === undefined) throw new Error('the load has no result');
    return measured;
  };
  // With so many clients, requests keep arriving during a stall.
  const update = (seconds: number): Promise<Measured> =>
    measure({ workload: 'update', count: Math.ceil(seconds * perSecond * scale), perSecond, clients: 100 });
  await measure({ workload: 'put', count: keys });
  await update(20);
  return update(50);
}

/** One system runs after the other, because the volumes need much of the processor. */
export async function measureVolumes(run: Run): Promise<void> {
  for (const [number, { title, flags }] of volumes.entries())
    for (const subject of run.subjects) {
      const mounts = new Mounts(flags);
      const data = join(run.directory, `${subject.name}-${number}`);
      try {
        const { p50Ms, p99Ms } = await measureSubject(run, subject, data, mounts);
        const cell = `${formatted(p50Ms)} / ${formatted(p99Ms)}`;
        addCell(subject, heading, title, cell);
        note(`volumes ${title}: ${cell} ms with ${subject.name}`);
      } catch (error) {
        if (!(error instanceof MountFailure)) throw error;
        note('volumes: left out, because an imitated volume needs root, FUSE, loop devices and mkfs.ext4');
        return;
      } finally {
        await run.workspace.stopAll();
        await mounts.close();
      }
    }
}
