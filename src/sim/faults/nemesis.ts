import { seededRandom, type Random } from '../../runtime/random.js';
import type { SimulatedCluster } from '../clusters/cluster.js';
import type { Machine } from '../core/machine.js';
import type { Simulation } from '../core/simulation.js';
import { damageDisk, flipHeaderBit } from '../disk/damage.js';
import type { DirectedLink } from '../network/connection.js';
import { partitionPhases, type PartitionPhase } from '../network/partitions.js';
import type { CrashMoment, Fault, FaultPolicy, Victim } from './fault.js';

export interface NemesisOptions {
  readonly simulation: Simulation;
  readonly faultPolicy: FaultPolicy;
  readonly cluster: SimulatedCluster;
  readonly clientHosts: readonly string[];
  /** Opens idle sessions. */
  readonly floodSessions: (count: number) => void;
}

/** Maximum delay before a stopped server is restarted. */
const restartLimitMs = 2000;
/** Polling interval of faults that wait for the fault model. */
const retryIntervalMs = 50;
/** Names of the messages that answer clients. */
const clientReplyNames = ['execute reply', 'Pipeline back'];
/** Maximum wait for a crash moment. */
const crashMomentLimitMs = 1000;
/** Extra duration of a sync during which the server crashes, so that others proceed without it. */
const extraSyncMs = [50, 800] as const;
/** The time within which an operator stops all servers. */
const stopSpreadMs = 200;
/** Maximum time for which a forgotten server stays down, and for which it then runs the earlier release. */
const forgottenMs = 4000;
/** Maximum free space on a disk that fills up. */
const freeBytesLimit = 4096;

/** Injects the scheduled faults and heals them. (The name comes from Jepsen.) */
export class Nemesis {
  readonly #options: NemesisOptions;
  readonly #random: Random;
  /** Functions that heal the active faults. */
  readonly #activeFaults = new Set<() => void>();
  /** Machines that must not be restarted yet. */
  readonly #down = new Set<Machine>();
  readonly #withFlippedBit = new Set<Machine>();
  /** Called for every message sent. */
  readonly #sendListeners = new Set<(link: DirectedLink) => void>();
  /** A majority of the machines is then no majority of the voters. */
  #hasChangedMembers = false;
  #isOver = false;

  constructor(options: NemesisOptions) {
    this.#options = options;
    this.#random = options.simulation.randomFor('nemesis');
  }

  /** Injects a fault as soon as the fault model allows. The fault ends after its duration, or with `end`. */
  begin(fault: Fault): void {
    if (this.#isOver) return;
    if (this.#mustWait(fault)) {
      this.#schedule(retryIntervalMs, () => this.begin(fault));
      return;
    }
    const { trace, counters, recording } = this.#options.simulation;
    trace?.add(`fault ${fault.kind} ${fault.atMs.toFixed(3)} ${fault.durationMs.toFixed(3)}`);
    const host = 'victim' in fault ? this.#victim(fault.victim)?.host : undefined;
    const hasBegun = this.#inject(fault);
    if (!hasBegun) return;
    recording?.add({ kind: 'fault', seed: fault.seed, host });
    counters.add('faults');
    counters.add(fault.kind === 'partition' ? `partition ${fault.shape}` : `fault ${fault.kind}`);
  }

  /** Restarts a stopped server after a random delay. */
  restartIfStopped(machine: Machine): void {
    if (machine.process !== undefined || this.#down.has(machine) || machine.retiredReason !== undefined)
      return;
    this.#down.add(machine);
    this.#schedule(this.#random.between(100, restartLimitMs), () => this.#start(machine));
  }

  /** Heals all faults permanently. Returns the machines whose servers must keep running, unless they find damage. */
  end(): readonly Machine[] {
    for (const end of [...this.#activeFaults]) end();
    this.#isOver = true;
    if (!this.#hasChangedMembers) this.#retireOne();
    const { machines } = this.#options.cluster;
    for (const machine of machines) {
      machine.disk.capacityBytes = Infinity;
      this.#down.delete(machine);
      this.restartIfStopped(machine);
    }
    return machines.filter((machine) => machine.retiredReason === undefined && !hasLostDirectory(machine));
  }

  /** Sometimes leaves one healthy machine down permanently, if a majority remains. */
  #retireOne(): void {
    const { cluster, simulation } = this.#options;
    const healthy = cluster.machines.filter((machine) => !isDamaged(machine));
    const hasSpare =
      healthy.length > Math.floor(cluster.machines.length / 2) + 1 && cluster.operator?.isRestoring !== true;
    const retired = healthy[this.#random.below(healthy.length)];
    if (!hasSpare || retired === undefined || cluster.engine === 'primary-backup') return;
    if (this.#random.below(2) !== 0) return;
    simulation.counters.add('replicas that stay away');
    // Either dead, or alive but unresponsive.
    if (this.#random.below(2) === 0) retired.endProcess('kill');
    else retired.process?.pause();
    retired.retiredReason = 'it stays away';
  }

  /** Whether the fault model does not allow this fault now. */
  #mustWait({ kind }: Fault): boolean {
    const { faultPolicy, cluster } = this.#options;
    if (cluster.operator?.isRestoring === true) return true;
    if (faultPolicy === 'unrestricted' || kind === 'degraded-network' || kind === 'session-flood')
      return false;
    return cluster.faultModel?.toleratesFailure === false;
  }

  /** Returns false if the fault has no target now. */
  #inject(fault: Fault): boolean {
    const { simulation, cluster, floodSessions } = this.#options;
    switch (fault.kind) {
      case 'partition':
        return this.#partition(fault);
      case 'degraded-network':
        this.#endFault(fault, simulation.network.degrade(fault.conditions));
        return true;
      case 'message-interference':
        this.#endFault(fault, simulation.network.injectMessageFault(fault.name, fault.effect));
        return true;
      case 'session-flood':
        floodSessions(fault.count);
        return true;
      case 'change-members':
        this.#hasChangedMembers = true;
        this.#endFault(fault, cluster.operator?.changeMembers() ?? (() => undefined));
        return true;
      case 'archive':
        return false;
      case 'upgrade':
        return fault.stopsAll === true ? this.#stopAndUpgrade(fault) : this.#upgrade(fault.durationMs);
      default:
        return this.#injectOnMachine(fault);
    }
  }

  #injectOnMachine(
    fault: Exclude<
      Fault,
      {
        kind:
          | 'partition'
          | 'degraded-network'
          | 'message-interference'
          | 'session-flood'
          | 'upgrade'
          | 'archive'
          | 'change-members';
      }
    >,
  ): boolean {
    const machine = this.#victim(fault.victim);
    const process = machine?.process;
    if (machine === undefined || process === undefined) return false;
    const { durationMs } = fault;
    switch (fault.kind) {
      case 'crash':
        this.#atMoment(machine, fault.moment, () => this.#crash(machine, fault.crashKind, durationMs));
        return true;
      case 'crash-all':
        this.#atMoment(machine, fault.moment, () => this.#crashAll(fault));
        return true;
      case 'pause':
        if (process.state !== 'running') return false;
        process.pause();
        this.#endAfter(durationMs, () => process.resume());
        return true;
      case 'clock-jump':
        process.advanceClock(fault.byMs);
        return true;
      case 'slow-disk':
        this.#endFault(fault, machine.slowSyncs(fault.slowSyncLimitMs));
        return true;
      case 'hung-disk':
        this.#endFault(fault, machine.hangDisk(fault.filePrefix));
        return true;
      case 'sync-error':
        machine.injectedFaults.add('sync-error');
        machine.disk.failNextSync(new Error('EIO: i/o error, fdatasync'));
        return true;
      case 'full-disk':
        this.#fillDisk(machine, fault);
        return true;
      case 'restore':
        return this.#restore(machine, durationMs);
      case 'damage':
        return this.#damage(machine, fault);
      case 'lost-directory':
        return this.#loseDirectory(machine, durationMs);
      case 'replace':
        return this.#replace(machine);
    }
  }

  #fillDisk(machine: Machine, fault: Fault): void {
    const random = seededRandom(fault.seed);
    const freeBytes = random.below(freeBytesLimit);
    machine.injectedFaults.add('full');
    machine.disk.copiesOnWrite = random.below(1000) < 500;
    // Most frames have one sector, and would still fit.
    machine.disk.capacityBytes =
      machine.disk.usedBytes + (machine.disk.copiesOnWrite ? Math.floor(freeBytes / 4) : freeBytes);
    this.#endFault(fault, () => void (machine.disk.capacityBytes = Infinity));
  }

  #partition(fault: Extract<Fault, { kind: 'partition' }>): boolean {
    const { cluster } = this.#options;
    const victim = this.#victim(fault.victim) ?? cluster.machines[0];
    if (victim === undefined) return false;
    const phases = partitionPhases(
      fault.shape,
      {
        servers: cluster.machines.map(({ host }) => host),
        victim: victim.host,
        others: this.#otherHostsIn(fault),
      },
      seededRandom(fault.seed),
      fault.durationMs,
    );
    this.#cyclePhases(phases, fault.durationMs);
    return true;
  }

  /** Clients and auxiliary hosts that the partition includes. */
  #otherHostsIn({ shape, seed }: Extract<Fault, { kind: 'partition' }>): readonly string[] {
    const { cluster, clientHosts, faultPolicy } = this.#options;
    const { auxiliaryHosts } = cluster;
    // Two servers that lose the view service both count as failed.
    if (auxiliaryHosts.length === 0 || (faultPolicy === 'within-fault-model' && shape !== 'isolated'))
      return clientHosts;
    // Some clients must still reach the isolated server, which must not answer them.
    const random = seededRandom(seed + 1);
    return [...clientHosts.filter(() => random.below(2) === 0), ...auxiliaryHosts];
  }

  /** Applies the phases in turn, repeatedly, until the partition ends. */
  #cyclePhases(phases: readonly PartitionPhase[], durationMs: number): void {
    const { network } = this.#options.simulation;
    let isOver = false;
    let heal: () => void = () => undefined;
    const enter = (index: number) => {
      heal();
      const phase = phases[index % phases.length];
      if (isOver || phase === undefined) return;
      const healing = phase.blocked.map(([from, to]) => network.block(from, to));
      heal = () => {
        for (const undo of healing.splice(0)) undo();
      };
      this.#schedule(phase.durationMs, () => enter(index + 1));
    };
    enter(0);
    this.#endAfter(durationMs, () => {
      isOver = true;
      heal();
    });
  }

  /** Calls `run` in a separate event when the crash moment occurs, or after `crashMomentLimitMs` without it. */
  #atMoment(machine: Machine, moment: CrashMoment, run: () => void): void {
    if (moment === 'at-once') {
      run();
      return;
    }
    const { network } = this.#options.simulation;
    const trigger = (afterMs: number) => {
      if (moment === 'syncing') machine.adjustSyncMs = (durationMs) => durationMs;
      else this.#sendListeners.delete(listener);
      if (!isOver) this.#schedule(afterMs, run);
      isOver = true;
    };
    let isOver = false;
    const listener = ({ from, name }: DirectedLink) => {
      if (from === machine.host && (moment === 'sending' || clientReplyNames.includes(name))) trigger(0);
    };
    // Half of the time the sync takes long enough for others to proceed without the server.
    const extraMs = this.#random.below(2) === 0 ? 0 : this.#random.between(...extraSyncMs);
    if (moment === 'syncing') {
      machine.adjustSyncMs = (durationMs) => {
        trigger(this.#random.between(0, durationMs + extraMs));
        return durationMs + extraMs;
      };
    } else this.#sendListeners.add(listener);
    network.onSend = (link) => {
      for (const notify of [...this.#sendListeners]) notify(link);
    };
    this.#endAfter(crashMomentLimitMs, () => trigger(0));
  }

  #crashAll({ crashKind, seed, durationMs }: Extract<Fault, { kind: 'crash-all' }>): void {
    const random = seededRandom(seed);
    for (const machine of this.#options.cluster.machines) {
      if (machine.process !== undefined) this.#crash(machine, crashKind, random.between(10, durationMs + 10));
    }
  }

  #crash(machine: Machine, crashKind: 'kill' | 'power', downMs: number): void {
    if (this.#isOver || machine.process === undefined) return;
    const { counters } = this.#options.simulation;
    counters.add(crashKind === 'power' ? 'power cuts' : 'crashes');
    machine.endProcess(crashKind);
    this.#keepDown(machine, downMs);
  }

  #keepDown(machine: Machine, downMs: number): void {
    this.#down.add(machine);
    this.#endAfter(downMs, () => this.#start(machine));
  }

  #start(machine: Machine): void {
    this.#down.delete(machine);
    if (machine.process === undefined && machine.retiredReason === undefined)
      this.#options.cluster.boot(machine);
  }

  /** Only a minority of the machines may ever lose data. */
  #mayDestroyData(machine: Machine): boolean {
    const { machines } = this.#options.cluster;
    const others = machines.filter((other) => other !== machine && isDamaged(other)).length;
    return others + 1 < machines.length / 2 && !isDamaged(machine);
  }

  #restore(machine: Machine, durationMs: number): boolean {
    const { cluster, simulation } = this.#options;
    let backup: readonly Uint8Array[] | undefined;
    const { length } = cluster.periods;
    cluster.operator?.save(machine, (saved) => (backup = saved));
    this.#endAfter(durationMs, () => {
      // The checks can follow only the backups of the present cluster.
      const isOld = cluster.periods.length > length;
      if (backup === undefined || isOld || cluster.operator?.isRestoring === true) return;
      simulation.counters.add('restored backups');
      cluster.operator?.restore(backup);
    });
    return true;
  }

  #upgrade(durationMs: number): boolean {
    const { machines, operator } = this.#options.cluster;
    for (const [index, machine] of machines.entries())
      this.#endAfter((index * durationMs) / machines.length, () => this.#upgradeOne(machine));
    return operator !== undefined;
  }

  #upgradeOne(machine: Machine): void {
    this.#options.cluster.operator?.upgrade(machine);
    this.#crash(machine, 'kill', 0);
  }

  /** The servers stop under load, within a moment. In half of the runs, one returns with the earlier release at first. */
  #stopAndUpgrade({ seed, durationMs }: Fault): boolean {
    const { machines, operator } = this.#options.cluster;
    const random = seededRandom(seed);
    const forgotten = machines[random.below(2 * machines.length)];
    for (const machine of machines) {
      const stopMs = random.between(0, stopSpreadMs);
      const crashKind = random.below(2) === 0 ? 'kill' : 'power';
      const downMs = stopSpreadMs + random.between(0, machine === forgotten ? forgottenMs : durationMs);
      this.#endAfter(stopMs, () => {
        if (machine !== forgotten) operator?.upgrade(machine);
        this.#crash(machine, crashKind, downMs);
      });
      if (machine === forgotten)
        this.#endAfter(stopMs + downMs + random.between(0, forgottenMs), () => this.#upgradeOne(machine));
    }
    return operator !== undefined;
  }

  #damage(machine: Machine, { seed, durationMs }: Fault): boolean {
    if (!this.#mayDestroyData(machine)) return false;
    this.#crash(machine, 'power', durationMs);
    const random = seededRandom(seed);
    // The server must start with one flipped bit, so the machine does not count as damaged. A second one could be in the same header.
    if (random.below(3) === 0 && !this.#withFlippedBit.has(machine) && flipHeaderBit(machine.disk, random)) {
      this.#withFlippedBit.add(machine);
      this.#options.simulation.counters.add('header bits flipped');
      return true;
    }
    if (!damageDisk(machine.disk, random)) return false;
    machine.injectedFaults.add('damaged');
    return true;
  }

  /** The machine loses its disk, and an operator replaces its replica by a new one. */
  #replace(machine: Machine): boolean {
    const { machines, operator } = this.#options.cluster;
    const isOtherLost = machines.some(({ injectedFaults }) => injectedFaults.has('lost-directory'));
    if (!this.#mayDestroyData(machine) || isOtherLost || operator?.replace(machine) !== true) return false;
    machine.injectedFaults.add('lost-directory');
    machine.endProcess('power');
    machine.replaceDisk();
    return true;
  }

  #loseDirectory(machine: Machine, durationMs: number): boolean {
    const { machines } = this.#options.cluster;
    // The loss of one directory is always detected; the loss of two may not be (R11).
    if (
      !this.#mayDestroyData(machine) ||
      machines.some(({ injectedFaults }) => injectedFaults.has('lost-directory'))
    )
      return false;
    machine.injectedFaults.add('lost-directory');
    this.#crash(machine, 'power', durationMs);
    machine.replaceDisk();
    return true;
  }

  /** The machine that a fault hits now. */
  #victim({ preferLeader, index }: Victim): Machine | undefined {
    const { cluster } = this.#options;
    const leader = preferLeader ? cluster.leader() : undefined;
    if (leader !== undefined) return leader;
    const running = cluster.machines.filter(({ process }) => process !== undefined);
    return running[index % running.length];
  }

  /** As `endAfter`, for a fault whose end changes no process and no link, and would therefore not be recorded. */
  #endFault({ seed, durationMs }: Fault, end: () => void): void {
    this.#endAfter(durationMs, () => {
      end();
      this.#options.simulation.recording?.add({ kind: 'fault-ended', seed });
    });
  }

  /** Heals a fault after this time, or with `end`. */
  #endAfter(durationMs: number, end: () => void): void {
    const finish = () => {
      if (this.#activeFaults.delete(finish)) end();
    };
    this.#activeFaults.add(finish);
    this.#schedule(durationMs, finish);
  }

  #schedule(ms: number, run: () => void): void {
    const { time } = this.#options.simulation;
    time.schedule(time.nowMs + ms, run);
  }
}

const hasLostDirectory = ({ injectedFaults }: Machine): boolean => injectedFaults.has('lost-directory');

/** Whether the machine's server may have refused to continue. */
const isDamaged = (machine: Machine): boolean =>
  machine.retiredReason !== undefined || machine.injectedFaults.has('damaged') || hasLostDirectory(machine);
