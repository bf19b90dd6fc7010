import { GroupServiceService as groupService } from '../../gen/synod/group/v1/group.js';
import { ShardServiceService as service } from '../../gen/synod/shard/v1/shard.js';
import { itemAt } from '../../src/check/linearizable/arrays.js';
import { BaseClerk } from '../../src/client/base-clerk.js';
import { inOneCluster } from '../../src/client/endpoints/cluster-binding.js';
import type { GroupAddresses } from '../../src/client/endpoints/endpoint-selector.js';
import { RoundRobinSelector } from '../../src/client/endpoints/round-robin-selector.js';
import type { Replica } from '../../src/replica/replica.js';
import { ApiTransport, type ClientEnds } from '../../src/sim/clusters/api-transport.js';
import { directConnection } from '../../src/sim/clusters/client-connection.js';
import { VotingCluster } from '../../src/sim/clusters/voting-cluster.js';
import type { SimulatedProcess } from '../../src/sim/core/process.js';
import { Simulation } from '../../src/sim/core/simulation.js';
import { defaultSessionParameters } from '../../src/state/limits.js';

const commandCostMs = 2;
const callsPerGroup = 24;
const measuredMs = 4000;

/** Groups of real replicas in simulated time, in which each write keeps each of its replicas busy. */
class CostlyGroups {
  readonly simulation = new Simulation({
    seed: 1,
    hasTrace: false,
    clockDrift: 0,
    networkConditions: {
      lossRate: 0,
      duplicationRate: 0,
      delayLimitMs: 1,
      stragglerRate: 0,
      stragglerLimitMs: 0,
    },
  });
  readonly groups: VotingCluster[] = [];

  endsFrom(process: SimulatedProcess, host = process.name): ClientEnds[] {
    return this.groups.flatMap((group) => group.clientEnds(host, process, 0));
  }

  add(): void {
    const cluster: VotingCluster = new VotingCluster(this.simulation, {
      ...{
        engine: 'omnipaxos',
        replicaCount: 3,
        sessionParameters: defaultSessionParameters,
        reads: 'barrier',
      },
      ...{
        checkpointIntervalSlots: 1024,
        logLimits: { slots: 100_000, bytes: 2 ** 26 },
        segmentBytes: 2 ** 20,
      },
      diskLatency: { syncLimitMs: 1, slowFraction: 0, slowSyncLimitMs: 1 },
      group: {
        namePrefix: `group-${this.groups.length + 1}-`,
        pieceBytes: 2 ** 19,
        connectFrom: (host, process) => (address) =>
          new ApiTransport(
            itemAt(
              this.endsFrom(process, host).filter(({ to }) => to === address),
              0,
            ),
          ).duplex(groupService.exchange, {}),
        onStarted: (replica) =>
          this.#charge(replica, itemAt(cluster.machines, replica.registry.me - 1).process),
      },
    });
    this.groups.push(cluster);
    for (const machine of cluster.machines) cluster.boot(machine);
  }

  /** A slot without writes, such as that of a level, costs as much as one write. */
  #charge(
    {
      group: {
        options: { state },
      },
    }: Replica,
    process: SimulatedProcess | undefined,
  ): void {
    const { time } = this.simulation;
    let [uses, freeMs] = [0, 0];
    state.changed.add(() => {
      freeMs = Math.max(freeMs, time.nowMs) + commandCostMs * Math.max(1, state.sessions.uses - uses);
      uses = state.sessions.uses;
      process?.pause();
      time.schedule(freeMs, () => time.nowMs >= freeMs && process?.resume());
    });
  }
}

async function measure(cluster: CostlyGroups): Promise<number> {
  const { simulation, groups } = cluster;
  const [process, random] = [simulation.newProcess('client'), simulation.randomFor('client')];
  const [{ clock }, ends, options] = [process, cluster.endsFrom(process), { timeoutMs: 20_000 }];
  const root = new ApiTransport(itemAt(ends, 0));
  const prefixes = groups.map((_, index) => `${10 + index}/`);
  await clock.sleep(3000);
  if (groups.length > 1) {
    await root.unary(service.allow)({ prefix: Buffer.alloc(0), depth: 1 }, options);
    await root.unary(service.split)(
      { keys: prefixes.slice(1).map((prefix) => Buffer.from(prefix)) },
      options,
    );
    await root.unary(service.join)(
      { peerAddresses: groups.slice(1).map(({ machines }) => itemAt(machines, 0).host) },
      options,
    );
    await clock.sleep(3000);
  }
  const selectorFor = (group?: GroupAddresses): RoundRobinSelector => {
    const own = ends.filter(({ to }, index) => group?.clientAddresses.includes(to) ?? index < 3);
    return new RoundRobinSelector(inOneCluster(own.map(directConnection), clock, group?.clusterId), random);
  };
  const clerk = new BaseClerk({
    selector: selectorFor(),
    selectorFor,
    attemptTimeoutMs: 5000,
    sequenceWindow: defaultSessionParameters.sequenceWindow,
    clock,
  });
  const startMs = clock.now() + 1000;
  let count = 0;
  const put = async (prefix: string): Promise<void> => {
    for (; clock.now() < startMs + measuredMs; count += Number(clock.now() > startMs))
      await clerk.put(`${prefix}${random.below(100)}`, 'value');
  };
  await Promise.all(prefixes.flatMap((prefix) => Array.from({ length: callsPerGroup }, () => put(prefix))));
  return (1000 * count) / (clock.now() - startMs);
}

export async function putsPerSimulatedSecond(groups: number): Promise<number> {
  const cluster = new CostlyGroups();
  while (cluster.groups.length < groups) cluster.add();
  const ended = new AbortController();
  const rate = measure(cluster).finally(() => ended.abort());
  while (!ended.signal.aborted && cluster.simulation.time.nowMs < 120_000) await cluster.simulation.step();
  return rate;
}
