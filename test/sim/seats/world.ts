import { DirectoryMismatch, identityFile } from '../../../src/replica/directory/identity.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { ForeignCluster, RemovedFromCluster } from '../../../src/replica/membership/admission.js';
import type { JoinedCluster } from '../../../src/replica/membership/operations.js';
import type { SeatKeeper } from '../../../src/replica/membership/seat-keeper.js';
import type { SeatLobby } from '../../../src/replica/membership/seat-start.js';
import type { Survey } from '../../../src/replica/membership/seats.js';
import { isSettled, latestEpoch } from '../../../src/replicated-log/membership.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { errorMessage } from '../../../src/runtime/errors.js';
import type { Random } from '../../../src/runtime/random.js';
import {
  newSimulatedEngine,
  type SimulatedEngine,
  type SimulatedReplica,
} from '../../../src/sim/clusters/simulated-engine.js';
import { Machine } from '../../../src/sim/core/machine.js';
import type { SimulatedProcess } from '../../../src/sim/core/process.js';
import { Simulation } from '../../../src/sim/core/simulation.js';
import { Voters } from '../../../src/sim/monitors/voters.js';
import { remoteCall } from '../../../src/sim/network/calls.js';
import { encodeWrite } from '../../../src/state/codec/encoded-write.js';
import { reliable } from '../bare-simulation.js';
import { changeDistanceSlots, key, wordsOf, type Archive } from './archive.js';
import { JoinFailure } from './joining.js';
import { Ledger } from './ledger.js';

/** The moments at which a fault is aimed. */
export const steps = [
  'the announcement of a founder',
  'the creation of a cluster',
  'a restore',
  'a registration',
  'the first start of a replica',
  'a change of the voters',
] as const;
export type Step = (typeof steps)[number];

/** What the others see of a `SeatProcess`. */
export interface RunningSeat {
  readonly process: SimulatedProcess;
  readonly lobby: SeatLobby | undefined;
  readonly open: (SimulatedReplica & { readonly keeper: SeatKeeper }) | undefined;
  readonly complaint: string;
  isFounder: boolean;
  run(): Promise<void>;
}

/** An address of `--peers`, with all that outlasts its processes. */
export class Seat {
  archive: Archive = new Map();
  /** The replica for which the data directory was last opened. */
  directory: JoinedCluster | undefined;
  hasRemovedFiles = false;
  isRestoreIncomplete = false;
  /** Stands for `--restore-from DIR --restore-at latest`. A process reads its flags when it starts. */
  restoreFlags: { readonly history: string } | undefined;
  rosterOutages = 0;
  /** No process is started before this time. */
  downUntilMs = 0;
  /** The error with which a process has refused the data directory. */
  refusal = '';
  latest: RunningSeat | undefined;

  constructor(readonly machine: Machine) {}

  get address(): string {
    return this.machine.host;
  }

  get running(): RunningSeat | undefined {
    return this.latest?.process === this.machine.process ? this.latest : undefined;
  }

  get replica() {
    return this.running?.open?.replica;
  }

  /** The cluster whose data is on the disk. */
  get clusterId(): string | undefined {
    return this.machine.disk.fileNames().includes(identityFile) ? this.directory?.clusterId : undefined;
  }

  loseDirectory(): void {
    this.machine.reinstall();
    this.directory = undefined;
    this.hasRemovedFiles = false;
    this.isRestoreIncomplete = false;
    this.refusal = '';
  }
}

interface ClusterMonitors {
  readonly engine: SimulatedEngine;
  readonly voters: Voters;
  /** The seats that have had a directory of the cluster. */
  readonly joined: Set<Seat>;
}

export interface WorldOptions {
  readonly engine: EngineName;
  readonly seed: number;
  /** True as with Helm, and false as with systemd. */
  readonly followsRoster: boolean;
  readonly roster: number;
  readonly newProcess: (world: World, seat: Seat, process: SimulatedProcess) => RunningSeat;
  readonly onNote?: ((line: string) => void) | undefined;
}

const supervisionMs = 250;
const writeIntervalMs = 400;

/** The seats, the supervisor that restarts their processes, a client, and the checks of safety. */
export class World {
  readonly simulation: Simulation;
  readonly engine: EngineName;
  readonly followsRoster: boolean;
  readonly seats: readonly Seat[];
  readonly ledger: Ledger;
  /** The clusters that may have lost the majority of their directories. */
  readonly lostClusters = new Set<string>();
  /** The number of seats in use. */
  roster: number;
  /** The fewest seats that were in use since the cluster was last whole. */
  leastRoster: number;
  onStep: (seat: Seat, step: Step) => void = () => undefined;
  /** Returns for how long a seat is held up between the answers of its peers and its decision. */
  delayAfterSurvey: (seat: Seat, survey: Survey) => number = () => 0;
  readonly #clusters = new Map<string, ClusterMonitors>();
  readonly #random: Random;

  constructor(private readonly options: WorldOptions) {
    const { engine, seed, followsRoster, roster } = options;
    this.simulation = new Simulation({
      seed,
      hasTrace: false,
      clockDrift: 0.05,
      networkConditions: reliable,
    });
    this.engine = engine;
    this.followsRoster = followsRoster;
    this.roster = roster;
    this.leastRoster = roster;
    const latency = { syncLimitMs: 10, slowFraction: 0.05, slowSyncLimitMs: 100 };
    const seatAt = (index: number) => new Seat(new Machine(this.simulation, `seat-${index + 1}`, latency));
    this.seats = Array.from({ length: followsRoster ? 5 : roster }, (_, index) => seatAt(index));
    this.ledger = new Ledger(this.simulation);
    this.#random = this.simulation.randomFor('world');
    this.#supervise();
    void this.#write();
  }

  get nowMs(): number {
    return this.simulation.time.nowMs;
  }

  get inUse(): Seat[] {
    return this.seats.slice(0, this.roster);
  }

  seatAt(address: string): Seat {
    return this.seats.find((seat) => seat.address === address)!;
  }

  note(text: string): void {
    this.options.onNote?.(`${(this.nowMs / 1000).toFixed(3)} ${text}`);
  }

  count(event: string, seat?: Seat): void {
    this.note(`* ${event} ${seat?.address ?? ''}`);
    this.simulation.counters.add(event);
  }

  after(ms: number, run: () => void): void {
    this.simulation.time.schedule(this.nowMs + ms, run);
  }

  /** Returns whether the condition came true in time. @throws Error after a violation */
  async until(condition: () => boolean, limitMs: number): Promise<boolean> {
    const endMs = this.nowMs + limitMs;
    for (let checkMs = this.nowMs; this.nowMs < endMs;) {
      if (this.nowMs >= checkMs) {
        if (condition()) return true;
        checkMs = this.nowMs + 50;
      }
      await this.simulation.step();
      const open = this.seats.find(({ machine }) => this.simulation.hasRun(machine.process))?.running?.open;
      if (open !== undefined) {
        const { clusterId, me } = open.replica.registry;
        this.#clusters.get(clusterId)!.voters.onDurable(me, open.durableThrough());
      }
      const { violation } = this.simulation;
      if (violation !== undefined) this.fail(violation.check, violation.message);
    }
    return false;
  }

  async pass(ms: number): Promise<void> {
    await this.until(() => false, ms);
  }

  fail(check: string, message: string): never {
    throw new Error(`${check}: ${message} (at ${(this.nowMs / 1000).toFixed(2)} s)`);
  }

  monitorsOf({ clusterId, founders }: JoinedCluster): ClusterMonitors {
    return this.#clusters.getOrInsertComputed(clusterId, () => {
      const reportViolation = this.simulation.reportViolation.bind(this.simulation);
      const voters = new Voters([founders[0]!.id], changeDistanceSlots, reportViolation);
      return {
        voters,
        engine: newSimulatedEngine(this.engine, { voters, reportViolation }),
        joined: new Set(),
      };
    });
  }

  onFounding(seat: Seat, process: RunningSeat): void {
    const rival = this.seats
      .slice(0, this.leastRoster)
      .find(
        (other) => (other.clusterId !== undefined && !other.isRestoreIncomplete) || other.running?.isFounder,
      );
    if (rival !== undefined)
      this.simulation.reportViolation(
        'one cluster is founded',
        `${seat.address} founds beside ${rival.address}`,
      );
    process.isFounder = true;
  }

  onExit(seat: Seat, error: unknown): void {
    this.note(`${seat.address} exits: ${errorMessage(error)}`);
    const { directory } = seat;
    const isForeign = error instanceof DirectoryMismatch || error instanceof ForeignCluster;
    if (isForeign && this.lostClusters.has(directory!.clusterId)) seat.refusal = error.message;
    else if (error instanceof RemovedFromCluster && this.followsRoster) this.count('exits after a removal');
    else if (!(error instanceof JoinFailure) || seat.clusterId === undefined)
      this.simulation.reportViolation(
        'a process exits only with a cause',
        `${seat.address}: ${String(error)}`,
      );
  }

  /** Why the cluster is not whole; empty if each seat in use has a voter that serves, and nothing else is left. */
  get defect(): string {
    const ids = this.inUse.map(({ replica }) => replica?.registry.me);
    for (const seat of this.seats) {
      const { address, running, replica } = seat;
      if (!this.inUse.includes(seat)) {
        if (running !== undefined) return `${address} is out of use, and cannot stop`;
      } else if (replica?.serving !== true) return `${address} does not serve`;
      else if (seat.hasRemovedFiles) return `${address} keeps the files of a removed replica`;
      else {
        const { membership } = replica;
        const members = membership.replicas.map(({ id }) => id);
        const { voters } = latestEpoch(membership);
        const isWhole = members.length === ids.length && ids.every((id) => voters.includes(id!));
        if (!isWhole || !isSettled(membership))
          return `${address} has the voters ${voters.join()} of ${members.join()}`;
      }
    }
    return '';
  }

  /** Reads at each seat. @throws Error if a write is missing */
  async checkWrites(): Promise<void> {
    const check = this.ledger.histories.length > 1 ? 'a restore takes the last archive' : 'no write is lost';
    for (const { address, machine, replica } of this.inUse) {
      const expected = [...this.ledger.words];
      let text: string | undefined;
      const read = async (): Promise<void> => {
        const result = await replica!.frontend.get({ kind: 'get', key }, { signal: new Cancellation() });
        if (result.kind === 'get') text = result.value;
      };
      const retry = () => machine.process!.after(200, () => void read().catch(retry));
      machine.process!.after(0, () => void read().catch(retry));
      if (!(await this.until(() => text !== undefined, 20_000))) this.fail('no wait is endless', 'a read');
      const found = new Set(wordsOf(text!));
      const missing = expected.filter((word) => !found.has(word));
      if (missing.length > 0) this.fail(check, `${address} lacks ${missing.join(' ')}`);
    }
  }

  /** As Kubernetes does, it starts the seats in use, and stops each other one as soon as that agrees. */
  #supervise(): void {
    for (const seat of this.seats) {
      const { machine, running } = seat;
      if (!this.inUse.includes(seat)) running?.process.after(0, () => void this.#stop(seat, running));
      else if (running === undefined && this.nowMs >= seat.downUntilMs && this.#random.below(2) === 0) {
        const started = this.options.newProcess(this, seat, machine.startProcess());
        seat.latest = started;
        started.process.after(0, () => void started.run());
      }
    }
    this.after(supervisionMs, () => this.#supervise());
  }

  async #stop(seat: Seat, { open, process }: RunningSeat): Promise<void> {
    if (await open?.keeper.prepareStop()) return;
    this.note(`${seat.address} may stop`);
    // The hook and the signal take a moment, in which a replica can learn of its removal.
    process.after(this.#random.below(3000), () => seat.machine.endProcess('kill'));
  }

  async #write(): Promise<void> {
    const { network } = this.simulation;
    const caller = this.simulation.newProcess('client');
    for (let number = 1; ; number += 1) {
      await caller.clock.sleep(writeIntervalMs);
      const seat = this.seats[this.#random.below(this.roster)]!;
      const append = remoteCall<string, unknown>({
        network,
        caller,
        from: 'client',
        to: seat.address,
        name: 'append',
        mayDuplicate: false,
        callee: () => (seat.running?.open?.keeper.admitsClients ? seat.machine.process : undefined),
        handle: async (word, signal) => {
          const { frontend, registry } = seat.replica!;
          const write = encodeWrite({ kind: 'append', key, value: `${word} ` });
          await frontend.propose(
            { kind: 'write', write, session: undefined, requestId: undefined },
            { signal },
          );
          this.#onAcknowledged(registry.clusterId, word);
        },
      });
      append(`w${number}`, { timeoutMs: 2000 }).catch(() => undefined);
    }
  }

  #onAcknowledged(clusterId: string, word: string): void {
    const { joined } = this.#clusters.get(clusterId)!;
    const absent = this.seats.slice(0, this.leastRoster).find((seat) => !joined.has(seat));
    if (absent !== undefined)
      this.simulation.reportViolation('all seats join first', `a write precedes ${absent.address}`);
    this.ledger.onAcknowledged(clusterId, word);
  }
}
