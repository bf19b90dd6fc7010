import { GroupServiceService as groupService } from '../../../gen/synod/group/v1/group.js';
import { itemAt } from '../../check/linearizable/arrays.js';
import type { EngineName } from '../../replica/engine/engine.js';
import type { Replica } from '../../replica/replica.js';
import type { AllGroups } from '../../replica/service-backend.js';
import { ApiTransport } from '../clusters/api-transport.js';
import { VotingCluster } from '../clusters/voting-cluster.js';
import type { Machine } from '../core/machine.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import type { Plan } from '../plan.js';
import { ArchiveClient } from './client.js';
import type { Saver } from './ledger.js';
import { HistoryModel } from './model.js';
import type { Savers } from './savers.js';

/** No message of the wiped cluster is still on its way after this time. */
const wipeMs = 500;

/** The groups, their client, and a model of each history. With shards, most groups have a single replica, to keep the runs short. */
export class ArchivedCluster {
  readonly machines: readonly Machine[];
  readonly archiving: readonly Machine[];
  readonly models: HistoryModel[] = [];
  readonly #groups: readonly VotingCluster[];
  #savers: readonly Saver[] = [];
  #client: SimulatedProcess | undefined;
  #workload: ArchiveClient | undefined;
  #isWiping = false;

  constructor(
    private readonly simulation: Simulation,
    private readonly plan: Plan,
    engine: EngineName,
    private readonly savers: Savers,
  ) {
    this.#groups = Array.from({ length: plan.groups }, (_, index) => this.#newGroup(engine, index));
    this.machines = this.#groups.flatMap(({ machines }) => machines);
    this.archiving = this.machines.slice(0, plan.seed % 4 === 0 ? 2 : 1);
  }

  get model(): HistoryModel {
    return itemAt(this.models, this.models.length - 1);
  }

  beginHistory(model = new HistoryModel(() => this.simulation.time.nowMs), machines = this.machines): void {
    const { simulation, plan } = this;
    const { nowMs } = simulation.time;
    this.models.push(model);
    this.#savers = this.archiving.map(({ host }) => ({ host, model }));
    this.savers.absences.push({ fromMs: nowMs, toMs: nowMs });
    for (const { periods } of this.#groups)
      periods.at(-1)?.storeChanges?.applied.add(({ change }) => model.onChange(change));
    for (const machine of machines) this.boot(machine);
    this.#client = simulation.newProcess(`client-${this.models.length}`);
    const client = new ArchiveClient(
      simulation,
      this.#client,
      this.#groups,
      () => model.latestRevision,
      model.original && this.#workload,
    );
    this.#workload = client;
    const isUnobserved = (): boolean => this.archiving.some(({ process }) => process?.state !== 'running');
    const { operations } = itemAt(plan.clients, 0);
    this.#client.after(0, () => void client.run(plan.safetyPhaseMs / operations, isUnobserved));
  }

  /** Does nothing if the machine runs, or will be started with an empty disk. */
  boot(machine: Machine): void {
    if (machine.process === undefined && !this.#isWiping)
      this.#groups.find(({ machines }) => machines.includes(machine))?.boot(machine);
  }

  stopClient(): void {
    this.#client?.end();
  }

  /** All data directories are lost, and the replicas start again with the same flags. */
  wipe(): void {
    if (this.#isWiping) return;
    for (const group of this.#groups) group.wipe();
    this.#afterPause(() => this.beginHistory());
  }

  /** Copies all disks now, and soon returns to the copies. The first archiver starts last, so that the cluster can overtake its files. */
  rollBackWithin(durationMs: number): void {
    if (this.#isWiping || this.#workload?.isSetUp !== true) return;
    const { time } = this.simulation;
    const { model } = this;
    const copy = new HistoryModel(() => time.nowMs, model);
    const installers = this.#groups.map((group) => group.copyDisks());
    time.schedule(time.nowMs + durationMs / 2, () => {
      if (this.#isWiping || this.model !== model) return;
      for (const install of installers) install();
      model.abandonedMs = time.nowMs;
      this.savers.ledger.forget(({ saver }) => saver.model === model);
      this.#afterPause(() => this.beginHistory(copy, this.machines.slice(1)));
    });
    time.schedule(time.nowMs + durationMs + wipeMs, () => this.boot(itemAt(this.machines, 0)));
  }

  #afterPause(begin: () => void): void {
    const { time } = this.simulation;
    this.#isWiping = true;
    this.stopClient();
    time.schedule(time.nowMs + wipeMs, () => {
      this.#isWiping = false;
      begin();
    });
  }

  #newGroup(engine: EngineName, index: number): VotingCluster {
    const { seed, groups, replicas, stateMemoryBytes } = this.plan;
    const isReplicated = index === 0 && (groups === 1 || seed % 2 === 0);
    return new VotingCluster(this.simulation, {
      ...this.plan,
      engine,
      replicaCount: isReplicated ? replicas : 1,
      // An archiver can then catch up from the history in a snapshot, which has no past users or leases.
      usedHistoryLimitBytes: 50_000,
      reads: 'barrier',
      // Other runs test agreement and the state machine, so these settings save time.
      electionTimeoutMs: 200,
      checkpointIntervalSlots: 100,
      sliceLimits: undefined,
      stateMemoryBytes: seed % 3 === 0 ? stateMemoryBytes : undefined,
      enablesAuth: true,
      proposedLimits: undefined,
      group: {
        namePrefix: `group-${index + 1}-`,
        pieceBytes: 4000,
        connectFrom: (host, process) => (address) => {
          const all = this.#groups.flatMap((group) => group.clientEnds(host, process, 0));
          const ends = all.filter(({ to }) => to === address);
          return new ApiTransport(itemAt(ends, 0)).duplex(groupService.exchange, {});
        },
        onStarted: (replica, allGroups) => this.#onStarted(replica, allGroups, index === 0),
      },
    });
  }

  #onStarted(replica: Replica, allGroups: AllGroups | undefined, isOfRootGroup: boolean): void {
    this.model.follow(replica, isOfRootGroup);
    const index = replica.identity.replica - 1;
    const process = this.archiving[index]?.process;
    if (isOfRootGroup && process !== undefined)
      this.savers.start(itemAt(this.#savers, index), replica, allGroups, process);
  }
}
