import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import type { OmnipaxosEngine } from '../../../src/replica/engine/omnipaxos-engine.js';
import { formatBallot } from '../../../src/replicated-log/ballot.js';
import { changeDistanceSlots } from '../../../src/replicated-log/membership.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { contextOf, etcdApiOf } from './etcd-api.js';

export interface Ailment {
  readonly name: string;
  readonly begin: (cluster: SimulatedCluster, id: number) => void;
  /** What all clients together write. By default their values are short. */
  readonly putBytesPerSecond?: number;
}

const requestIntervalMs = 20;
/** A call that takes longer has failed. */
const deadlineMs = 2000;

export const othersThan = (cluster: SimulatedCluster, id: number): number[] =>
  cluster.ids.filter((other) => other !== id);

/** Calls `run` now and then every `intervalMs`, until the returned function is called. */
export function repeat(cluster: SimulatedCluster, intervalMs: number, run: () => void): () => void {
  let isOver = false;
  const next = (): void => {
    if (isOver) return;
    run();
    cluster.clock.timer(intervalMs, next);
  };
  next();
  return () => void (isOver = true);
}

/** Stops a process for 80 % of each period, until the returned function is called. */
export function throttle(cluster: SimulatedCluster, id: number, periodMs = 100): () => void {
  const process = cluster.machine(id).process!;
  return repeat(cluster, periodMs, () => {
    process.pause();
    cluster.clock.timer(0.8 * periodMs, () => process.resume());
  });
}

/** Stops a process again and again for up to 80 ms, as an overloaded machine does. It runs for about a third of the time. */
export function preempt(cluster: SimulatedCluster, id: number): void {
  const process = cluster.machine(id).process!;
  const random = cluster.simulation.randomFor(`preemption ${id}`);
  const stop = (): void => {
    process.pause();
    cluster.clock.timer(80 * random.between(0, 1) ** 2, () => {
      process.resume();
      cluster.clock.timer(random.between(0, 30), stop);
    });
  };
  stop();
}

export const slowSyncs: Ailment = {
  name: 'takes 200 ms for each sync',
  begin: (cluster, id) => void (cluster.machine(id).adjustSyncMs = () => 200),
};

export const cpuQuota: Ailment = { name: 'is stopped for 80 of each 100 ms', begin: throttle };

export const packetLoss: Ailment = {
  name: 'loses a fifth of its packets',
  begin: (cluster, id) => cluster.simulation.network.losePackets(cluster.machine(id).host, 0.2),
};

/** The rounds then wait up to 2 s for a heartbeat, so that they depose no leader. */
export const packetLossAfterDelays: Ailment = {
  name: 'loses a fifth of its packets after all have measured delays',
  begin: (cluster, id) => {
    for (const each of cluster.ids) cluster.replica(each).registry.patience.observeDelay(400);
    packetLoss.begin(cluster, id);
  },
};

export const largePacketLoss: Ailment = {
  name: 'loses all packets above 1,450 bytes',
  begin: (cluster, id) => void cluster.simulation.network.loseLargePackets(cluster.machine(id).host, 1450),
  putBytesPerSecond: 400_000,
};

export const narrowLink: Ailment = {
  name: 'has 2 Mbit/s for 400 kB/s of puts',
  begin: (cluster, id) => {
    const peers = othersThan(cluster, id).map((peer) => cluster.machine(peer).host);
    cluster.simulation.network.limitInterface(cluster.machine(id).host, peers, 250_000);
  },
  putBytesPerSecond: 400_000,
};

/** A cluster on a local network with fast disks. The seed also decides where in a round of heartbeats the test begins. */
export async function healthyCluster(
  replicaCount: number,
  seed: number,
  prepare: (cluster: SimulatedCluster) => void = () => undefined,
  engine: EngineName = 'omnipaxos',
): Promise<SimulatedCluster> {
  const cluster = new SimulatedCluster({
    engine,
    seed,
    replicaCount,
    network: { delayLimitMs: 0.5 },
    diskLatency: { syncLimitMs: 3, slowFraction: 0, slowSyncLimitMs: 3 },
    logLimits: { slots: 100_000, bytes: 2 ** 26 },
    checkpointIntervalSlots: 1024,
    segmentBytes: 2 ** 20,
    changeDistanceSlots,
  });
  prepare(cluster);
  cluster.boot(...cluster.ids);
  await cluster.until(() => cluster.cluster.isUp && cluster.isRegistered);
  await cluster.pass(cluster.simulation.randomFor('onset').between(1000, 1100));
  return cluster;
}

/**
 * Returns a function that counts the rounds in which ballots are claimed from now on, whether or not they came to lead. Two followers
 * that miss the leader at the same moment claim the same round, which is one election.
 */
export function countElections(cluster: SimulatedCluster): () => number {
  const peers = cluster.ids.map((id) => (cluster.replica(id).engine as OmnipaxosEngine).peer);
  const before = new Set(peers.map(({ core }) => formatBallot(core.log.promised)));
  const rounds = new Set<number | undefined>();
  for (const peer of peers)
    peer.onLeadershipChange(() => {
      const { promised } = peer.core.log;
      if (!before.has(formatBallot(promised))) rounds.add(promised?.round);
    });
  return () => rounds.size;
}

/** A client at each of these members sends a put and a get every 20 ms, whether or not the last has returned. */
export class OpenLoopClients {
  readonly stop: () => void;
  /** Infinite for a call that has failed or not returned. */
  #calls: { latencyMs: number }[] = [];

  constructor(
    private readonly cluster: SimulatedCluster,
    ids: readonly number[],
    putBytesPerSecond = 1000,
  ) {
    const value = 'x'.repeat((putBytesPerSecond * requestIntervalMs) / 1000 / ids.length);
    const random = cluster.simulation.randomFor('clients');
    const apis = ids.map((id) => ({ id, api: etcdApiOf(cluster, id) }));
    this.stop = repeat(cluster, requestIntervalMs, () => {
      for (const { id, api } of apis) {
        const send = (call: () => Promise<unknown>) =>
          this.#send(id, random.between(0, requestIntervalMs), call);
        send(() => api.call(KVService.put, put(`key ${id}`, value), contextOf()));
        send(() => api.call(KVService.range, range('other key'), contextOf()));
      }
    });
  }

  /** Measures the calls that begin in the next `durationMs`, and stops the clients. */
  async measure(durationMs: number): Promise<{ failed: number; p99Ms: number }> {
    const { cluster } = this;
    const calls: { latencyMs: number }[] = [];
    this.#calls = calls;
    await cluster.pass(durationMs);
    this.stop();
    await cluster.pass(deadlineMs);
    const latenciesMs = calls.map(({ latencyMs }) => latencyMs).sort((left, right) => left - right);
    return {
      failed: latenciesMs.filter((latencyMs) => latencyMs > deadlineMs).length,
      p99Ms: latenciesMs[Math.floor(0.99 * latenciesMs.length)]!,
    };
  }

  #send(id: number, afterMs: number, call: () => Promise<unknown>): void {
    const { clock } = this.cluster;
    const startMs = clock.now() + afterMs;
    const record = { latencyMs: Infinity };
    this.#calls.push(record);
    this.cluster.machine(id).process!.after(afterMs, () => {
      call().then(
        () => (record.latencyMs = clock.now() - startMs),
        () => undefined,
      );
    });
  }
}

/** Gives each link a round trip of 40 ms. */
export function spreadOut({ simulation, machines }: SimulatedCluster): void {
  for (const { host } of machines) simulation.network.setDistance(host, 10);
}
