import { defaultSessionParameters } from '../../../../../src/state/limits.js';
import type { ExpectedIdentity } from '../../../../../src/replica/directory/identity.js';
import type { EngineName } from '../../../../../src/replica/engine/engine.js';
import type { OmnipaxosEngine } from '../../../../../src/replica/engine/omnipaxos-engine.js';
import type { PaxosEngine } from '../../../../../src/replica/engine/paxos-engine.js';
import type { Replica } from '../../../../../src/replica/replica.js';
import type { LogLimits } from '../../../../../src/replica/snapshots/compactor.js';
import { replicaId, type ReplicaId } from '../../../../../src/replicated-log/ids.js';
import type { SimulatedDisk } from '../../../../../src/sim/disk/disk.js';
import { SimulatedCluster } from '../../../../support/simulated-cluster.js';
import { simulatedDiskOf, type Image } from './image-disk.js';
import { execute } from '../../../../support/execute.js';

/** The replica with the damaged directory, and its two peers. */
export const victim = replicaId(1);
export const peers = [2, 3].map(replicaId);
export const replicaIds = [victim, ...peers];

export const identityOf = (engine: EngineName, replica: ReplicaId): ExpectedIdentity => ({
  engine,
  members: replicaIds.map((id) => ({ id, address: `replica-${id}` })),
  sessionParameters: defaultSessionParameters,
  replica,
  clusterId: 'simulated-1',
});

/**
 * Creates a simulated cluster. Its invariants are not checked, because the monitors would miss votes from disk
 * images and votes requested directly by the test.
 */
export function newCluster(engine: EngineName, seed: number, logLimits?: LogLimits): SimulatedCluster {
  const cluster = new SimulatedCluster({
    engine,
    seed,
    ...(logLimits === undefined ? {} : { logLimits }),
    network: { delayLimitMs: 20 },
    diskLatency: { syncLimitMs: 1, slowFraction: 0, slowSyncLimitMs: 1 },
  });
  cluster.checksInvariants = false;
  return cluster;
}

/** Polls the condition every 10 ms of simulated time. Another function must advance the time. */
export async function until({ clock }: SimulatedCluster, condition: () => boolean): Promise<void> {
  while (!condition()) await clock.sleep(10);
}

export const isStopped = (cluster: SimulatedCluster, id: ReplicaId): boolean =>
  cluster.machine(id).retiredReason !== undefined;

/** Starts a replica. Resolves when the replica is open or has refused to start. */
export async function restart(cluster: SimulatedCluster, id: ReplicaId): Promise<void> {
  const machine = cluster.machine(id);
  cluster.boot(id);
  // No message arrives within 0.1 ms, so a test can observe the replica before its first reply.
  while (cluster.cluster.replicaOn(machine) === undefined && !isStopped(cluster, id))
    await cluster.clock.sleep(0.05);
}

export const paxosReplica = (cluster: SimulatedCluster, id: ReplicaId): Replica<PaxosEngine> =>
  cluster.replica(id) as Replica<PaxosEngine>;

export const omnipaxosPeer = (cluster: SimulatedCluster, id: ReplicaId): OmnipaxosEngine['peer'] =>
  (cluster.replica(id) as Replica<OmnipaxosEngine>).engine.peer;

/** Replaces the disk of a crashed replica. */
export async function replaceDisk(
  cluster: SimulatedCluster,
  id: ReplicaId,
  image: Image,
): Promise<SimulatedDisk> {
  const disk = await simulatedDiskOf(image);
  cluster.machine(id).replaceDisk(disk);
  return disk;
}

/** Writes at one replica, without a client session. */
export async function put(
  cluster: SimulatedCluster,
  id: ReplicaId,
  key: string,
  value: string,
): Promise<void> {
  const operation = { kind: 'put', key, value } as const;
  await execute(cluster.replica(id), { kind: 'operation', operation, session: undefined });
}

export const appliedAt = (cluster: SimulatedCluster, id: ReplicaId): number =>
  cluster.replica(id).engine.log.applied ?? -1;
