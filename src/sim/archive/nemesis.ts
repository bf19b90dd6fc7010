import { itemAt } from '../../check/linearizable/arrays.js';
import { seededRandom, type Random } from '../../runtime/random.js';
import type { Machine } from '../core/machine.js';
import type { Simulation } from '../core/simulation.js';
import type { ArchiveEvent, Fault } from '../faults/fault.js';
import type { ArchivedCluster } from './cluster.js';
import type { Savers } from './savers.js';

const dayMs = 86_400_000;
const syncPollMs = 5;
/** After a step of the clock, the times of the frames look like an absence. */
const outages: readonly ArchiveEvent[] = [
  'crash',
  'power cut',
  'pause',
  'isolation',
  'full directory',
  'rollback of the cluster',
  'step of the wall clock',
];

type Heal = (() => void) | undefined;

/** Injects the faults of a run with the archive. Each ends by itself. */
export class ArchiveNemesis {
  constructor(
    private readonly simulation: Simulation,
    private readonly cluster: ArchivedCluster,
    private readonly savers: Savers,
  ) {}

  begin({ event, seed, durationMs }: Extract<Fault, { kind: 'archive' }>): void {
    const { time, trace, counters } = this.simulation;
    const toMs = time.nowMs + durationMs;
    trace?.add(`${time.nowMs.toFixed(3)} fault ${event}`);
    counters.add('faults');
    counters.add(`archive: ${event}`);
    if (outages.includes(event)) this.savers.absences.push({ fromMs: time.nowMs, toMs });
    const heal = this.#inject(event, seededRandom(seed), durationMs);
    if (heal !== undefined) time.schedule(toMs, heal);
  }

  #inject(event: ArchiveEvent, random: Random, durationMs: number): Heal {
    const { cluster, savers } = this;
    const { files } = savers;
    const victims = random.below(1000) < 250 ? cluster.machines : cluster.archiving;
    const machine = itemAt(victims, random.below(victims.length));
    const { process } = machine;
    switch (event) {
      case 'crash':
        machine.endProcess('kill');
        return () => cluster.boot(machine);
      case 'power cut':
        this.#cutPowerInSync(machine, durationMs / 2);
        return () => cluster.boot(machine);
      case 'pause':
        process?.pause();
        return () => process?.resume();
      case 'isolation':
        return this.#isolate(machine);
      case 'wipe of the cluster':
        cluster.wipe();
        return undefined;
      case 'rollback of the cluster':
        cluster.rollBackWithin(durationMs);
        return undefined;
      case 'step of the wall clock':
        return this.#stepClock(random);
      case 'lost file':
        for (const path of files.paths.slice(-1 - random.below(6)).slice(0, 1)) savers.lose(path);
        return undefined;
      case 'emptied directory':
        for (const path of files.paths) savers.lose(path);
        return undefined;
      case 'replaced directory':
        savers.replaceDirectory();
        return undefined;
      case 'full directory':
        files.capacityBytes = files.usedBytes + random.below(2000);
        return () => void (files.capacityBytes = Infinity);
    }
  }

  /** Waits for a write to the backup directory that can be torn. */
  #cutPowerInSync(machine: Machine, limitMs: number): void {
    const { time } = this.simulation;
    const { process } = machine;
    if (process === undefined) return;
    if (limitMs > syncPollMs && !this.savers.files.isSyncing(process)) {
      time.schedule(time.nowMs + syncPollMs, () => this.#cutPowerInSync(machine, limitMs - syncPollMs));
      return;
    }
    machine.endProcess('power');
    this.savers.files.cutPower(process);
  }

  #isolate({ host }: Machine): Heal {
    const { network } = this.simulation;
    const others = this.cluster.machines.filter((other) => other.host !== host);
    const ends = others.flatMap((other) => [
      network.block(host, other.host),
      network.block(other.host, host),
    ]);
    return () => ends.forEach((end) => end());
  }

  /** The steps are so large that the clock shows no time twice. */
  #stepClock(random: Random): Heal {
    const stepMs = Math.round(random.between(1, 365) * dayMs) * (random.below(3) === 0 ? -1 : 1);
    this.savers.wallClockOffsetMs += stepMs;
    return () => void (this.savers.wallClockOffsetMs -= stepMs);
  }
}
