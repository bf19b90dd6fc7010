import {
  GroupRequest,
  GroupServiceService as groupService,
  type GroupCall,
} from '../../../gen/synod/group/v1/group.js';
import type { ConnectToGroup } from '../../api/shards/links.js';
import { itemAt } from '../../check/linearizable/arrays.js';
import { workloadKeys } from '../../check/load/workload.js';
import { checkStore } from '../../check/versioned/check.js';
import { StoreRecorder } from '../../check/versioned/recorder.js';
import { ReferenceStore } from '../../check/versioned/reference-store.js';
import type { StoreViolation } from '../../check/versioned/violation.js';
import { BaseClerk } from '../../client/base-clerk.js';
import { inOneCluster } from '../../client/endpoints/cluster-binding.js';
import { RoundRobinSelector } from '../../client/endpoints/round-robin-selector.js';
import type { EngineName } from '../../replica/engine/engine.js';
import { Cancellation } from '../../runtime/cancellation.js';
import { decodeCommand } from '../../state/parts/command.js';
import { ApiTransport, type ClientEnds } from '../clusters/api-transport.js';
import {
  clerkConnection,
  clientConnection,
  directConnection,
  groupSelectors,
} from '../clusters/client-connection.js';
import type { Activity, SimulatedCluster } from '../clusters/cluster.js';
import { VotingCluster } from '../clusters/voting-cluster.js';
import type { Machine } from '../core/machine.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { ApplyOrder } from '../monitors/apply-order.js';
import { SentWrites } from '../monitors/sent-writes.js';
import type { Period } from '../periods.js';
import type { Plan } from '../plan.js';
import { Informer } from './informer.js';
import { ShardMonitor, unitPrefix } from './monitor.js';
import { ShardOperator } from './operator.js';
import { runUnitClient } from './unit-client.js';

const unitClients = 2;
/** The gRPC status of a copy of the map that is withheld. */
const withheld = { code: 14, message: 'withheld', details: [] };

/** Several groups of real replicas. */
export class ShardedCluster implements SimulatedCluster, Activity {
  readonly machines: readonly Machine[];
  readonly auxiliaryHosts: readonly string[] = [];
  readonly activity: Activity = this;
  readonly periods: readonly Period[];
  readonly #groups: readonly VotingCluster[];
  readonly #monitor: ShardMonitor;
  readonly #informer: Informer;
  readonly #informerProcess: SimulatedProcess;
  readonly #operator: ShardOperator;
  readonly #recorder: StoreRecorder;
  readonly #applyOrder = new ApplyOrder();
  readonly #healed = new Cancellation();
  readonly #sentWrites = new SentWrites();
  #slots = 0;
  #runningClients = 0;

  constructor(
    private readonly simulation: Simulation,
    private readonly plan: Plan,
    readonly engine: EngineName,
  ) {
    this.#monitor = new ShardMonitor(simulation);
    this.#informerProcess = simulation.newProcess('informer');
    this.#informer = new Informer(simulation, this.#informerProcess, this.#monitor, this.#healed);
    this.#recorder = new StoreRecorder({ now: () => simulation.time.nowMs });
    this.#groups = Array.from({ length: plan.groups }, (_, index) => this.#newGroup(index + 1));
    this.machines = this.#groups.flatMap(({ machines }) => machines);
    this.periods = itemAt(this.#groups, 0).periods.map((period) => ({
      ...period,
      applyOrder: this.#applyOrder,
    }));
    this.#operator = new ShardOperator(
      simulation,
      this.#groups,
      workloadKeys(plan.keyPrefix, plan.keyCount),
      plan.proposedLimits !== undefined,
    );
  }

  get leased(): ShardMonitor {
    return this.#monitor;
  }

  get isUp(): boolean {
    return this.#groups.every(({ isUp }) => isUp);
  }

  boot(machine: Machine): void {
    this.#groupOf(machine)?.boot(machine);
  }

  leader(): Machine | undefined {
    return itemAt(this.#groups, Math.floor(this.simulation.time.nowMs) % this.#groups.length).leader();
  }

  /** In turn: a clerk of this release, one of an earlier release, and a client with a session that names no cluster. */
  clerk(host: string, process: SimulatedProcess, first: number): BaseClerk {
    const { clock } = process;
    const random = this.simulation.randomFor(`route of ${host}`);
    const all = this.allEnds(host, process, first);
    const home = this.clientEnds(host, process, first);
    const selectorFor = groupSelectors(home, all, clock, random);
    const kind = random.below(4);
    const selector =
      kind === 0
        ? selectorFor()
        : new RoundRobinSelector(
            kind === 1 ? all.map(clerkConnection) : inOneCluster(home.map(directConnection), clock),
            random,
          );
    const { sequenceWindow } = this.plan.sessionParameters;
    return new BaseClerk({ selector, selectorFor, attemptTimeoutMs: 1000, sequenceWindow, clock });
  }

  clientEnds(host: string, process: SimulatedProcess, first: number): ClientEnds[] {
    return itemAt(this.#groups, 0).clientEnds(host, process, first);
  }

  /** Clients cannot reach a replica before it knows that it is in a group: it would serve them as a cluster of its own. */
  allEnds(host: string, process: SimulatedProcess, first: number): ClientEnds[] {
    const [root = [], ...others] = this.#groups.map((group) => group.clientEnds(host, process, first));
    const joined = others.flat().map((ends): ClientEnds => ({
      ...ends,
      callee: () => (ends.callee() && ends.api().replica.voting?.group.sharding ? ends.callee() : undefined),
    }));
    return [...root.slice(0, 1), ...joined, ...root.slice(1)];
  }

  checkInvariants(machine: Machine): void {
    this.#groupOf(machine)?.checkInvariants(machine);
  }

  areTrailsChecked(machines: readonly Machine[]): boolean {
    return machines.map((machine) => this.#groupOf(machine)?.areTrailsChecked([machine])).every(Boolean);
  }

  unconvergedReason(machines: readonly Machine[]): string | undefined {
    if (this.simulation.counters.of('shard-task-failed') > 0)
      return 'a task for shards has thrown an unexpected error';
    if (this.#operator.unfinished !== undefined) return this.#operator.unfinished;
    if (this.#runningClients > 0) return 'a transaction has not completed';
    if (!this.#informer.isUpToDate) return 'a watch over several groups has not received all changes';
    for (const group of this.#groups) {
      const reason = group.unconvergedReason(machines.filter((machine) => group.machines.includes(machine)));
      if (reason !== undefined) return reason;
    }
    return this.#monitor.unsettledReason(
      machines.flatMap((machine) => this.#groupOf(machine)?.replicaOn(machine) ?? []),
    );
  }

  recordFinalCounters(): void {
    for (const group of this.#groups) group.recordFinalCounters();
  }

  start(): void {
    this.#operator.start();
    const watching = this.#informerProcess;
    watching.after(
      0,
      () => void this.#informer.run(this.allEnds(watching.name, watching, 0).map(clientConnection)),
    );
    for (; this.#runningClients < unitClients; this.#runningClients += 1) {
      const process = this.simulation.newProcess(`unit-client-${this.#runningClients + 1}`);
      const connections = this.allEnds(process.name, process, this.#runningClients).map(clientConnection);
      process.after(0, () => {
        void runUnitClient(this.simulation, process, connections, this.#recorder, this.#healed).then(
          () => (this.#runningClients -= 1),
        );
      });
    }
  }

  onHealed(): void {
    this.#operator.onHealed();
    this.#healed.abort();
  }

  check(): StoreViolation | undefined {
    const applied = {
      client: 'replicas',
      keys: { prefix: unitPrefix },
      fromRevision: 1,
      changes: this.#monitor.unitChanges,
    };
    return (
      this.#informer.check() ??
      checkStore({ ...this.#recorder.history, watches: [applied], compactions: [] }, new ReferenceStore())
    );
  }

  #groupOf(machine: Machine): VotingCluster | undefined {
    return this.#groups.find(({ machines }) => machines.includes(machine));
  }

  #newGroup(number: number): VotingCluster {
    let lastSlot = -1;
    const cluster = new VotingCluster(this.simulation, {
      ...{ ...this.plan, engine: this.engine, replicaCount: this.plan.replicas, reads: 'barrier' },
      sentWrites: this.plan.hasTrails ? this.#sentWrites : undefined,
      group: {
        namePrefix: `group-${number}-`,
        pieceBytes: 4000 << (this.plan.seed % 4),
        purgeDelayMs: 1000 * (this.plan.seed % 3),
        connectFrom: (host, process) => this.#connectFrom(host, process),
        onStarted: (replica) => this.#monitor.follow(number, replica),
      },
      onApplied: (slot, commands, results) => {
        if (slot <= lastSlot) return;
        lastSlot = slot;
        this.#applyOrder.observe((this.#slots += 1), commands, results);
        for (const command of commands.map(decodeCommand))
          if (command.kind === 'shard') this.#operator.onApplied(number, command.command);
      },
    });
    cluster.periods[0]?.storeChanges?.applied.add((event) => this.#monitor.onChange(number, event));
    return cluster;
  }

  #connectFrom(host: string, process: SimulatedProcess): ConnectToGroup {
    return (address) => (events) => {
      const ends = this.#groups
        .flatMap((group) => group.clientEnds(host, process, 0))
        .filter(({ to }) => to === address);
      const stream = new ApiTransport(itemAt(ends, 0)).duplex(groupService.exchange, {})(events);
      return {
        ...stream,
        send: (frame) => {
          const results = frame.calls
            .filter(this.#isWithheld)
            .map(({ tag }) => ({ tag, response: Buffer.alloc(0), error: withheld }));
          if (results.length > 0) process.after(0, () => events.onMessage({ results, leader: '' }));
          stream.send({ ...frame, calls: frame.calls.filter((call) => !this.#isWithheld(call)) });
        },
      };
    };
  }

  readonly #isWithheld = ({ path, request }: GroupCall): boolean => {
    const kind =
      path === '' && this.#operator.withOldMap.size > 0 ? GroupRequest.decode(request).kind : undefined;
    return (
      kind?.$case === 'command' &&
      kind.value.kind?.$case === 'copy' &&
      this.#operator.withOldMap.has(kind.value.kind.value.group)
    );
  };
}
