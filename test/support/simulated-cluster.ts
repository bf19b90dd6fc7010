import type { BaseClerk } from '../../src/client/base-clerk.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import type { EngineName } from '../../src/replica/engine/engine.js';
import type { Replica } from '../../src/replica/replica.js';
import type { Clock } from '../../src/runtime/clock.js';
import { VotingCluster } from '../../src/sim/clusters/voting-cluster.js';
import type { VotingClusterOptions } from '../../src/sim/clusters/voting-options.js';
import type { CrashKind, Machine } from '../../src/sim/core/machine.js';
import { Simulation } from '../../src/sim/core/simulation.js';
import type { NetworkConditions } from '../../src/sim/network/network.js';

export interface SimulatedClusterOptions extends Partial<VotingClusterOptions> {
  readonly engine: EngineName;
  readonly seed?: number;
  readonly network?: Partial<NetworkConditions>;
}

/** In simulated time. */
const waitLimitMs = 120_000;

/**
 * A cluster of the simulator that a test controls. Time passes only while the test waits in `until`, `run` or `pass`. After each
 * event the monitors of the simulator check the cluster, and a violation fails the wait.
 */
export class SimulatedCluster {
  readonly simulation: Simulation;
  readonly cluster: VotingCluster;
  /** A clock of the test's own process. */
  readonly clock: Clock;
  checksInvariants: boolean;
  readonly #heals: (() => void)[] = [];
  #clerks = 0;

  /** Starts every replica, and waits until all serve and have registered. */
  static async start(options: SimulatedClusterOptions): Promise<SimulatedCluster> {
    const started = new SimulatedCluster(options);
    started.boot(...started.ids);
    await started.until(() => started.cluster.isUp);
    if (options.earlierStateVersion === undefined) await started.until(() => started.isRegistered);
    return started;
  }

  constructor({ seed = 1, network, ...options }: SimulatedClusterOptions) {
    this.simulation = new Simulation({
      seed,
      hasTrace: false,
      clockDrift: 0,
      networkConditions: {
        lossRate: 0,
        duplicationRate: 0,
        delayLimitMs: 10,
        stragglerRate: 0,
        stragglerLimitMs: 0,
        ...network,
      },
    });
    this.cluster = new VotingCluster(this.simulation, {
      replicaCount: 3,
      sessionParameters: defaultSessionParameters,
      checkpointIntervalSlots: 16,
      logLimits: { slots: 64, bytes: 64 * 1024 },
      segmentBytes: 32 * 1024,
      reads: 'barrier',
      diskLatency: { syncLimitMs: 10, slowFraction: 0.1, slowSyncLimitMs: 100 },
      ...options,
    });
    // The monitor of Paxos learns values from Accept messages, which a single replica does not send.
    this.checksInvariants = this.machines.length > 1;
    this.clock = this.simulation.newProcess('test').clock;
  }

  /** The ids of all replicas, from 1. */
  get ids(): number[] {
    return this.machines.map((_, index) => index + 1);
  }

  get machines(): readonly Machine[] {
    return this.cluster.machines;
  }

  machine(id: number): Machine {
    const machine = this.machines[id - 1];
    if (machine === undefined) throw new RangeError(`there is no replica ${id}`);
    return machine;
  }

  /** @throws RangeError if the replica is not running */
  replica(id: number): Replica {
    const replica = this.cluster.replicaOn(this.machine(id));
    if (replica === undefined) throw new RangeError(`replica ${id} is not running`);
    return replica;
  }

  /** The replicas that propose values themselves: the leader, or all replicas of an engine without leaders. */
  get proposers(): number[] {
    const leader = this.cluster.leader();
    return leader === undefined ? this.ids : [this.machines.indexOf(leader) + 1];
  }

  /** A replica that proposes values itself. */
  get proposer(): number {
    return this.proposers[0] ?? 1;
  }

  /** Whether all replicas serve and have applied the same slots. */
  get isConverged(): boolean {
    if (!this.cluster.isUp) return false;
    const applied = this.ids.map((id) => this.replica(id).engine.log.applied);
    return applied.every((slot) => slot === applied[0]);
  }

  /** Whether all replicas know the directories of all. */
  get isRegistered(): boolean {
    const directories = this.ids.flatMap((id) =>
      this.replica(id).membership.replicas.map(({ directory }) => directory),
    );
    return !directories.includes(undefined);
  }

  clerk(): BaseClerk {
    this.#clerks += 1;
    const process = this.simulation.newProcess(`clerk-${this.#clerks}`);
    return this.cluster.clerk(process.name, process, this.#clerks);
  }

  crash(id: number, kind: CrashKind = 'power'): void {
    this.machine(id).endProcess(kind);
  }

  boot(...ids: number[]): void {
    for (const id of ids) this.cluster.boot(this.machine(id));
  }

  /** Blocks all messages from one replica to another, in this direction. */
  block(from: number, to: number): void {
    this.#heals.push(this.simulation.network.block(this.machine(from).host, this.machine(to).host));
  }

  /** Blocks all messages between two replicas. */
  cut(one: number, other: number): void {
    this.block(one, other);
    this.block(other, one);
  }

  /** Cuts a replica off from all other replicas. */
  isolate(id: number): void {
    for (const other of this.ids) if (other !== id) this.cut(id, other);
  }

  heal(): void {
    for (const heal of this.#heals.splice(0)) heal();
  }

  /** Simulates until the condition holds. @throws Error after a violation or too long a wait */
  async until(condition: () => boolean, limitMs = waitLimitMs): Promise<void> {
    // What the test has begun runs until it waits for an event.
    await new Promise((resolve) => process.nextTick(resolve));
    const { time } = this.simulation;
    const endMs = time.nowMs + limitMs;
    while (!condition()) {
      if (time.nowMs > endMs)
        throw new Error(`still waiting after ${limitMs} ms for ${condition.toString()}`);
      await this.#step();
    }
  }

  /** Simulates until the work has settled. */
  async run<Result>(work: Promise<Result>, limitMs = waitLimitMs): Promise<Result> {
    let isSettled = false;
    const settled = () => void (isSettled = true);
    work.then(settled, settled);
    await this.until(() => isSettled, limitMs);
    return await work;
  }

  async pass(ms: number): Promise<void> {
    await this.run(this.clock.sleep(ms));
  }

  async #step(): Promise<void> {
    if (!(await this.simulation.step())) throw new Error('no event is left');
    for (const machine of this.checksInvariants ? this.machines : []) {
      if (this.simulation.hasRun(machine.process)) this.cluster.checkInvariants(machine);
    }
    const { violation } = this.simulation;
    if (violation !== undefined) throw new Error(`${violation.check}: ${violation.message}`);
  }
}
