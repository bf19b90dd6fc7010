import { GroupServiceService as groupService } from '../../gen/synod/group/v1/group.js';
import type { ConnectToGroup } from '../../src/api/shards/links.js';
import type { Stub } from '../../src/api/table.js';
import type { EngineName } from '../../src/replica/engine/engine.js';
import type { Replica } from '../../src/replica/replica.js';
import type { AllGroups } from '../../src/replica/service-backend.js';
import { isKeepalive } from '../../src/replicated-log/snapshot-chunks.js';
import { CallError } from '../../src/rpc/call-error.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { ApiTransport } from '../../src/sim/clusters/api-transport.js';
import type { RestoredRevision } from '../../src/sim/clusters/restore.js';
import { VotingCluster } from '../../src/sim/clusters/voting-cluster.js';
import type { VotingClusterOptions } from '../../src/sim/clusters/voting-options.js';
import type { Machine } from '../../src/sim/core/machine.js';
import type { SimulatedProcess } from '../../src/sim/core/process.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import { SimulatedCluster } from './simulated-cluster.js';

/** Clusters in one simulation that a test controls, and that can become groups of the first one. */
export class SimulatedGroups {
  /** Runs the simulation. */
  readonly control: SimulatedCluster;
  readonly root: VotingCluster;
  readonly #clusters: VotingCluster[] = [];
  readonly #operator: SimulatedProcess;
  readonly #allGroups = new WeakMap<Replica, AllGroups | undefined>();

  /** @param earlierStateVersion of all clusters but the restored ones */
  constructor(
    private readonly engine: EngineName,
    seed: number,
    private readonly earlierStateVersion?: number,
    private readonly overrides: Partial<VotingClusterOptions> = {},
  ) {
    this.control = new SimulatedCluster({ ...this.#optionsOf('one', 3), seed });
    this.root = this.control.cluster;
    this.#clusters.push(this.root);
    this.#operator = this.control.simulation.newProcess('operator');
  }

  async start(cluster: VotingCluster): Promise<VotingCluster> {
    for (const machine of cluster.machines) cluster.boot(machine);
    await this.control.until(() => cluster.isUp);
    return cluster;
  }

  add(name: string, replicaCount = 3): Promise<VotingCluster> {
    return this.start(this.#create(name, replicaCount));
  }

  async restore(name: string, backup: readonly Uint8Array[]): Promise<VotingCluster> {
    const cluster = this.beginRestore(name, backup);
    await this.control.until(() => cluster.isUp);
    return cluster;
  }

  /** Does not simulate, so the caller can prepare the machines before their replicas run. */
  beginRestore(name: string, backup: readonly Uint8Array[], revision?: RestoredRevision): VotingCluster {
    const cluster = this.#create(name, 3);
    cluster.restore(backup, revision);
    return cluster;
  }

  replicasOf(cluster: VotingCluster): Replica[] {
    return cluster.machines.flatMap((machine) => cluster.replicaOn(machine) ?? []);
  }

  /** The replica that has applied most. */
  latest(cluster: VotingCluster): Replica {
    const appliedBy = (replica: Replica) => replica.engine.log.applied ?? -1;
    return this.replicasOf(cluster).reduce((one, other) => (appliedBy(other) > appliedBy(one) ? other : one));
  }

  /** As `synod snapshot save`. */
  save(cluster: VotingCluster): Promise<Uint8Array[]> {
    const collect = async () => {
      const chunks = [];
      const replica = this.latest(cluster);
      for await (const { chunk } of replica.save(new Cancellation(), this.#allGroups.get(replica)?.readAll))
        if (!isKeepalive(chunk)) chunks.push(chunk.content);
      return chunks;
    };
    return this.control.run(collect());
  }

  /** As `synod member salvage`. */
  salvage(cluster: VotingCluster): Uint8Array[] {
    return [...this.latest(cluster).group.options.state.snapshot().chunks()];
  }

  /** Begins a call, without simulating. Resolves with the response or the error. */
  send<Request, Response>(
    cluster: VotingCluster,
    stub: Stub<Request, Response>,
    request: NoInfer<Request>,
    index = 0,
  ) {
    const ends = cluster.clientEnds(this.#operator.name, this.#operator, index)[0]!;
    return new ApiTransport(ends)
      .unary(stub)(request, { timeoutMs: 60_000 })
      .catch((error: unknown) => {
        if (error instanceof CallError) return error;
        throw error;
      });
  }

  /** Retries a call that was not executed, as a client does. @throws CallError */
  async call<Request, Response>(
    cluster: VotingCluster,
    stub: Stub<Request, Response>,
    request: NoInfer<Request>,
  ) {
    for (let attempt = 0; ; attempt += 1) {
      const response = await this.control.run(this.send(cluster, stub, request, attempt));
      if (!(response instanceof CallError)) return response;
      if (response.reason !== 'NOT_PROPOSED' || attempt === 30) throw response;
      await this.control.pass(100);
    }
  }

  kill(cluster: VotingCluster): void {
    for (const machine of cluster.machines) machine.endProcess('power');
  }

  /** Blocks all messages between two sets of machines, until the result is called. */
  cut(ones: readonly Machine[], others: readonly Machine[]): () => void {
    const { network } = this.control.simulation;
    const heals = ones.flatMap((one) =>
      others.flatMap((other) => [network.block(one.host, other.host), network.block(other.host, one.host)]),
    );
    return () => heals.forEach((heal) => heal());
  }

  #create(name: string, replicaCount: number): VotingCluster {
    const cluster = new VotingCluster(this.control.simulation, this.#optionsOf(name, replicaCount));
    this.#clusters.push(cluster);
    return cluster;
  }

  #optionsOf(name: string, replicaCount: number): VotingClusterOptions {
    const { engine, earlierStateVersion } = this;
    return {
      ...{ engine, replicaCount, sessionParameters: defaultSessionParameters, reads: 'barrier' },
      ...{ checkpointIntervalSlots: 16, logLimits: { slots: 64, bytes: 64 * 1024 }, segmentBytes: 32 * 1024 },
      diskLatency: { syncLimitMs: 10, slowFraction: 0.1, slowSyncLimitMs: 50 },
      ...(earlierStateVersion !== undefined && { earlierStateVersion }),
      ...this.overrides,
      group: {
        namePrefix: `${name}-`,
        pieceBytes: 4000,
        connectFrom: (host, process) => this.#connectFrom(host, process),
        onStarted: (replica, allGroups) => this.#allGroups.set(replica, allGroups),
      },
    };
  }

  #connectFrom(host: string, process: SimulatedProcess): ConnectToGroup {
    return (address) => {
      const all = this.#clusters.flatMap((cluster) => cluster.clientEnds(host, process, 0));
      return new ApiTransport(all.find(({ to }) => to === address)!).duplex(groupService.exchange, {});
    };
  }
}
