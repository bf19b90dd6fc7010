import type { Random } from '../../runtime/random.js';
import { SimulatedDisk, type WriteLosses } from '../disk/disk.js';
import type { SimulatedProcess } from './process.js';
import type { ProcessChange } from './recording.js';
import type { Simulation } from './simulation.js';
import { traceText } from './trace.js';

/** How a process ends: killed while its machine keeps running, or by power loss of the machine. */
export type CrashKind = 'kill' | 'power';

/** Latency of fsync, for files and directories. */
export interface DiskLatency {
  readonly syncLimitMs: number;
  /** Share of syncs that take up to `slowSyncLimitMs`. */
  readonly slowFraction: number;
  readonly slowSyncLimitMs: number;
}

const shortestSyncMs = 0.1;
/** Share of slow syncs while a `slow-disk` fault is active. */
const slowDiskFraction = 0.5;
/** Freeing the blocks of a large file takes long enough for other work on the directory to overlap with it. */
const snapshotRemovalMs = 400;
const hangPollMs = 100;

/** A machine with a disk and at most one server process. */
export class Machine {
  readonly host: string;
  /** Why this machine is never started again; undefined while it may be. */
  retiredReason: string | undefined;
  /** How far the wall clock is ahead of the true time. */
  wallClockErrorMs = 0;
  /** Faults that entitle a server to stop or to refuse to start. */
  readonly injectedFaults = new Set<'damaged' | 'lost-directory' | 'wiped' | 'sync-error' | 'full'>();
  /** Called when a sync begins, with its duration; returns the duration to use. */
  adjustSyncMs: (durationMs: number) => number = (durationMs) => durationMs;
  readonly #simulation: Simulation;
  readonly #latency: DiskLatency;
  /** Sync limits of the active `slow-disk` faults. */
  readonly #slowdowns: number[] = [];
  /** The active `hung-disk` faults. */
  readonly #hangs = new Set<{ readonly filePrefix: string }>();
  readonly #random: Random;
  #disk: SimulatedDisk;
  #process: SimulatedProcess | undefined;
  #processCount = 0;

  constructor(simulation: Simulation, host: string, latency: DiskLatency) {
    this.#simulation = simulation;
    this.host = host;
    this.#latency = latency;
    this.#random = simulation.randomFor(`disk of ${host}`);
    this.#disk = new SimulatedDisk(this.#random);
  }

  /** The current process, running or paused; undefined if there is none. */
  get process(): SimulatedProcess | undefined {
    return this.#process;
  }

  get disk(): SimulatedDisk {
    return this.#disk;
  }

  /** Makes every other sync take up to this long, until the returned function is called. */
  slowSyncs(slowSyncLimitMs: number): () => void {
    this.#slowdowns.push(slowSyncLimitMs);
    return () => void this.#slowdowns.splice(this.#slowdowns.indexOf(slowSyncLimitMs), 1);
  }

  /** Blocks all operations on the files whose names begin like this, until the returned function is called. */
  hangDisk(filePrefix = ''): () => void {
    const hang = { filePrefix };
    this.#hangs.add(hang);
    return () => void this.#hangs.delete(hang);
  }

  /** Starts a new process on the disk as the previous process left it. */
  startProcess(): SimulatedProcess {
    this.#processCount += 1;
    const process = this.#simulation.newProcess(`${this.host}.${this.#processCount}`);
    this.#process = process;
    this.#mount(process);
    this.#record('start');
    process.onPauseChange = (change) => this.#record(change);
    return process;
  }

  /** Ends the process, if there is one. */
  endProcess(crashKind: CrashKind): void {
    const process = this.#process;
    if (process === undefined) return;
    this.#process = undefined;
    const { counters, trace } = this.#simulation;
    const losses: WriteLosses = { lost: 0, torn: 0 };
    this.#disk = crashKind === 'power' ? this.#disk.crash('random', losses) : this.#disk.remount();
    counters.add('writes lost', losses.lost);
    counters.add('torn writes', losses.torn);
    trace?.add(`end ${process.name} ${crashKind} lost ${losses.lost} torn ${losses.torn}`);
    this.#record(crashKind);
    process.end();
  }

  /** Installs a disk, by default an empty one. No process may be running. */
  replaceDisk(disk = new SimulatedDisk(this.#random)): void {
    this.#disk = disk;
  }

  /** Ends the process, and installs a disk without the faults of the old one. */
  reinstall(disk?: SimulatedDisk): void {
    this.endProcess('kill');
    this.injectedFaults.clear();
    this.retiredReason = undefined;
    this.replaceDisk(disk);
  }

  #record(change: ProcessChange): void {
    this.#simulation.recording?.add({ kind: 'process', host: this.host, change });
  }

  #mount(process: SimulatedProcess): void {
    const { trace, time } = this.#simulation;
    this.#disk.beforeOperation = ({ kind, file, offset, bytes }) => {
      if (this.#isHanging(file)) return this.#untilResponding(process, file);
      if (bytes !== undefined) {
        trace?.add(`${time.nowMs.toFixed(3)} ${process.name} writes ${file} ${offset} ${traceText(bytes)}`);
        return undefined;
      }
      if (kind === 'remove' && file.startsWith('snapshot-')) return process.clock.sleep(snapshotRemovalMs);
      if (kind !== 'datasync' && kind !== 'sync-directory') return undefined;
      trace?.add(`${time.nowMs.toFixed(3)} ${process.name} ${kind} ${file}`);
      return process.clock.sleep(this.adjustSyncMs(this.#syncMs()));
    };
  }

  #isHanging(file: string): boolean {
    for (const { filePrefix } of this.#hangs) if (file.startsWith(filePrefix)) return true;
    return false;
  }

  async #untilResponding({ clock }: SimulatedProcess, file: string): Promise<void> {
    while (this.#isHanging(file)) await clock.sleep(hangPollMs);
  }

  #syncMs(): number {
    const { syncLimitMs, slowFraction, slowSyncLimitMs } = this.#latency;
    const isSlowedDown = this.#slowdowns.length > 0;
    const isSlow = this.#random.between(0, 1) < (isSlowedDown ? slowDiskFraction : slowFraction);
    const slowLimitMs = Math.max(slowSyncLimitMs, ...this.#slowdowns);
    return this.#random.between(shortestSyncMs, isSlow ? slowLimitMs : syncLimitMs);
  }
}
