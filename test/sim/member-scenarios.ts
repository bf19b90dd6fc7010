import { expect } from 'chai';
import { encodeCommand } from '../../src/state/parts/command.js';
import type { EngineName } from '../../src/replica/engine/engine.js';
import { incarnation, replicaId } from '../../src/replicated-log/ids.js';
import { isSettled, latestEpoch, type Epoch } from '../../src/replicated-log/membership.js';
import { PeerRefusal } from '../../src/replicated-log/peer-registry.js';
import { CallError } from '../../src/rpc/call-error.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { rejection } from '../support/rejection.js';
import { SimulatedCluster } from '../support/simulated-cluster.js';

/**
 * Moments of a change of the voters that random faults seldom meet. Tests run these scenarios, and so do mutants. Numbers name
 * machines: the learners on machines 4 and 5 have other ids.
 */

export const never = new Cancellation();

/** Three voters, and two learners that have caught up. */
export async function withLearners(
  engine: EngineName,
  seed: number,
  beforeLearners?: (cluster: SimulatedCluster) => void,
): Promise<SimulatedCluster> {
  const cluster = await SimulatedCluster.start({
    engine,
    seed,
    replicaCount: 5,
    logLimits: { slots: 4, bytes: 4096 },
    checkpointIntervalSlots: 2,
  });
  await settled(cluster, 1, await change(cluster, 1, [], [4, 5]));
  await cluster.run(cluster.clerk().put('key', 'old'));
  beforeLearners?.(cluster);
  for (const machine of [4, 5]) cluster.cluster.rejoin(cluster.machine(machine));
  await cluster.until(() =>
    [4, 5].every((machine) => cluster.cluster.replicaOn(cluster.machine(machine))?.membership.nextId === 8),
  );
  await cluster.pass(600);
  return cluster;
}

export const idOn = (cluster: SimulatedCluster, machine: number) =>
  machine <= 3 ? replicaId(machine) : cluster.replica(machine).registry.me;

/** A learner has not caught up yet, or the replica has not met a majority yet. In both cases, nothing was changed. */
const isTransient = (error: unknown): boolean =>
  error instanceof CallError && ['MEMBERS_NOT_READY', 'NOT_PROPOSED'].includes(error.reason);

/** Asks the replica on a machine until it accepts the change. */
export async function change(
  cluster: SimulatedCluster,
  at: number,
  add: number[],
  remove: number[],
): Promise<Epoch> {
  const ids = (machines: number[]) => machines.map((machine) => idOn(cluster, machine));
  const request = { add: ids(add), remove: ids(remove) };
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await cluster.run(cluster.replica(at).memberOperations.begin(request, never));
    } catch (error) {
      if (!isTransient(error) || attempt === 50) throw error;
      await cluster.pass(200);
    }
  }
}

export function hasSettled(cluster: SimulatedCluster, at: number, { number }: Epoch): boolean {
  const membership = cluster.cluster.replicaOn(cluster.machine(at))?.membership;
  return membership !== undefined && isSettled(membership) && latestEpoch(membership).number === number;
}

export const settled = (cluster: SimulatedCluster, at: number, epoch: Epoch): Promise<void> =>
  cluster.until(() => hasSettled(cluster, at, epoch), 30_000);

const appliedOn = (cluster: SimulatedCluster, machine: number): number =>
  cluster.replica(machine).engine.log.applied ?? -1;

export async function expectService(cluster: SimulatedCluster): Promise<void> {
  const clerk = cluster.clerk();
  await cluster.run(clerk.append('key', ', new'), 30_000);
  expect(await cluster.run(clerk.get('key'), 30_000)).to.equal('old, new');
}

/** Cuts the power of all machines so many events after a change. Returns false if the change was settled earlier. */
export async function powerCutAfter(engine: EngineName, events: number): Promise<boolean> {
  const cluster = await withLearners(engine, 1);
  const epoch = await change(cluster, 1, [4], [3]);
  const { time } = cluster.simulation;
  const lastStep = time.steps + events;
  await cluster.until(() => time.steps >= lastStep || hasSettled(cluster, 1, epoch));
  if (time.steps < lastStep) return false;
  for (const machine of cluster.ids) cluster.crash(machine);
  cluster.boot(...cluster.ids);
  await settled(cluster, 1, epoch);
  await expectService(cluster);
  return true;
}

/** Two voters miss the end of their epoch. They are a majority of it, and must not answer reads with what they have. */
async function readsAtRemovedVoters(engine: EngineName, seed: number): Promise<void> {
  const cluster = await withLearners(engine, seed);
  const staying = cluster.proposer;
  const [one = 0, other = 0] = [1, 2, 3].filter((machine) => machine !== staying);
  const { firstSlot } = await change(cluster, staying, [4, 5], [one, other]);
  const hasVoted = (machine: number) =>
    cluster
      .replica(machine)
      .engine.log.status()
      .open.some(({ slot, accepted }) => slot === firstSlot - 1 && accepted !== '');
  await cluster.until(
    () => (hasVoted(one) && hasVoted(other)) || appliedOn(cluster, staying) >= firstSlot - 1,
  );
  const { network } = cluster.simulation;
  const block = (from: number, to: number) =>
    network.block(cluster.machine(from).host, cluster.machine(to).host);
  const blockFromNewVoters = [staying, 4, 5].flatMap((from) => [block(from, one), block(from, other)]);
  cluster.cut(one, other);
  await cluster.pass(2000);
  // The last votes may have been lost.
  if (appliedOn(cluster, staying) < firstSlot - 1) for (const heal of blockFromNewVoters) heal();
  await expectService(cluster);
  cluster.heal();
  const readAt: number[] = [];
  for (let ms = 0; ms < 3000; ms += 20) {
    for (const machine of [one, other]) {
      const log = cluster.cluster.replicaOn(cluster.machine(machine))?.engine.log;
      log?.readBarrier(never).then(
        () => readAt.push(log.applied ?? -1),
        () => undefined,
      );
    }
    await cluster.pass(20);
  }
  expect(
    readAt.filter((slot) => slot < firstSlot),
    'stale reads',
  ).to.deep.equal([]);
}

/** A voter returns after all replicas that it knows were removed, and is needed for the majority. */
async function returnAmongStrangers(engine: EngineName, seed: number): Promise<void> {
  const cluster = await withLearners(engine, seed, (started) => started.crash(3));
  // Bypasses the checks: they accept this change only until replica 3 counts as silent.
  const [add, remove] = [[idOn(cluster, 4), idOn(cluster, 5)], [1, 2].map(replicaId)];
  const command = encodeCommand({ kind: 'change-members', epoch: 1, add, remove });
  await cluster.run(cluster.replica(1).engine.log.propose({ command, signal: never }));
  await settled(cluster, 4, latestEpoch(cluster.replica(1).membership));
  for (const machine of [1, 2, 5]) cluster.crash(machine);
  cluster.boot(3);
  await expectService(cluster);
}

/** A voter without its directory greets a replica that has never met it. */
async function emptyDirectoryAmongStrangers(engine: EngineName, seed: number): Promise<void> {
  const cluster = await withLearners(engine, seed, (started) => started.crash(3));
  const { header, body } = cluster
    .replica(1)
    .registry.envelope(idOn(cluster, 4), cluster.replica(4).helloProtocol.lastHello(replicaId(1))!);
  const hello = { header: { ...header, from: replicaId(3), incarnation: incarnation('empty') }, body };
  const { refusal } = await rejection(
    cluster.run(cluster.replica(4).helloProtocol.handleHello(hello)),
    PeerRefusal,
  );
  expect(refusal).to.equal('changed-incarnation');
}

/** A learner receives the state between a change and the first slot of the new voters. */
async function snapshotDuringChange(engine: EngineName, seed: number): Promise<void> {
  const cluster = await withLearners(engine, seed);
  const source = cluster.proposer;
  const others = [1, 2, 3].filter((machine) => machine !== source);
  cluster.crash(5);
  // The learner misses a whole epoch, and the others truncate their logs.
  await settled(cluster, source, await change(cluster, source, [4], []));
  await cluster.pass(2000);
  const epoch = await change(cluster, source, [], [4]);
  for (const machine of [...others, 4]) cluster.crash(machine);
  cluster.boot(5);
  await cluster.pass(3000);
  const {
    membership,
    engine: { log },
  } = cluster.replica(5);
  expect(log.applied).to.be.below(epoch.firstSlot - 1);
  expect(membership.epochs.map(({ number }) => number)).to.deep.equal([epoch.number - 1, epoch.number]);
  cluster.boot(...others, 4);
  await settled(cluster, 5, epoch);
  await expectService(cluster);
}

/** A new voter has the end of the epoch only in memory, and loses it. The monitors check that no disk is released then. */
async function powerCutDuringHandover(engine: EngineName, seed: number): Promise<void> {
  const cluster = await withLearners(engine, seed);
  const machine = cluster.machine(4);
  machine.adjustSyncMs = () => 60_000;
  const epoch = await change(cluster, 1, [4], [2, 3]);
  await cluster.pass(5000);
  cluster.crash(4);
  machine.adjustSyncMs = (durationMs) => durationMs;
  const { network } = cluster.simulation;
  const heals = ['learn', 'pull-snapshot'].map((name) =>
    network.injectMessageFault(name, { isLost: true, extraDelayMs: 0 }),
  );
  cluster.boot(4);
  await cluster.pass(3000);
  for (const heal of heals) heal();
  await settled(cluster, 1, epoch);
  await expectService(cluster);
}

/** A voter and a learner are dead, and an operator asks for changes after which one of them would be needed. */
async function harmfulRequests(engine: EngineName, seed: number): Promise<void> {
  const cluster = await withLearners(engine, seed);
  const requests = [
    { add: [], remove: [replicaId(2)] },
    { add: [idOn(cluster, 4)], remove: [2, 3].map(replicaId) },
  ];
  for (const machine of [3, 4]) cluster.crash(machine);
  for (const request of requests) {
    await cluster.pass(2000);
    await cluster.run(Promise.allSettled([cluster.replica(1).memberOperations.begin(request, never)]));
  }
  await cluster.pass(3000);
  await expectService(cluster);
}

export const memberScenarios = {
  'power-cut': (engine: EngineName, seed: number) => powerCutAfter(engine, 10 * seed),
  'reads-at-removed-voters': readsAtRemovedVoters,
  'return-among-strangers': returnAmongStrangers,
  'snapshot-during-change': snapshotDuringChange,
  'empty-directory-among-strangers': emptyDirectoryAmongStrangers,
  'power-cut-during-handover': powerCutDuringHandover,
  'harmful-requests': harmfulRequests,
} as const;
