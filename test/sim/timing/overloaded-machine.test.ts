import { expect } from 'chai';
import type { ServingStatus } from '../../../src/api/admin/health.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { watchHealth } from '../../../src/server/services/health.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { evenDisks, Writers } from './writers.js';

/** That of simulated replicas. */
const helloIntervalMs = 500;
/** The first stalls are unexpected, because no delay has been measured yet. */
const onsetMs = 10_000;

const start = (seed: number, engine: EngineName = 'omnipaxos'): Promise<SimulatedCluster> =>
  SimulatedCluster.start({ engine, seed, ...evenDisks });

/**
 * Gives replicas a thirtieth of the CPU time, as at a load average of 60 on two cores. One stall in twenty lasts up to 1.5 s.
 * Returns a function that ends the load.
 */
function overload(cluster: SimulatedCluster, ids: readonly number[], seed: number): () => void {
  const { time } = cluster.simulation;
  const random = seededRandom(seed);
  let isOver = false;
  const stall = (id: number): void => {
    if (isOver) return;
    const process = cluster.machine(id).process!;
    process.pause();
    const stallMs = random.between(0, 1) < 0.05 ? random.between(500, 1500) : random.between(50, 500);
    time.schedule(time.nowMs + stallMs, () => {
      process.resume();
      time.schedule(time.nowMs + random.between(4, 18), () => stall(id));
    });
  };
  for (const id of ids) stall(id);
  return () => void (isOver = true);
}

/** Counts how often a replica logs "stopped serving" from now on. */
function countOutages(cluster: SimulatedCluster): () => number {
  const reported: ServingStatus[] = [];
  for (const id of cluster.ids) {
    const isServing = (): boolean => cluster.replica(id).serving;
    const { clock } = cluster.machine(id).process!;
    watchHealth(clock, helloIntervalMs, isServing, (status) => reported.push(status));
  }
  return () => reported.filter((status) => status === 'NOT_SERVING').length;
}

const roundOf = (cluster: SimulatedCluster): number =>
  Math.max(...cluster.ids.map((id) => cluster.replica(id).engine.leader?.ballot?.round ?? 0));

const followersOf = (cluster: SimulatedCluster): number[] =>
  cluster.ids.filter((id) => id !== cluster.proposer);

/** A cluster whose load has ended `calmMs` ago. */
async function afterLoad(seed: number, calmMs: number): Promise<SimulatedCluster> {
  const cluster = await start(seed);
  const endLoad = overload(cluster, cluster.ids, seed);
  await cluster.pass(2 * onsetMs);
  endLoad();
  await cluster.pass(calmMs);
  return cluster;
}

/** Disturbs the leader, and returns the time until all others follow its successor. */
async function replacementMs(cluster: SimulatedCluster, disturb: (leader: number) => void): Promise<number> {
  const [leader, others] = [cluster.proposer, followersOf(cluster)];
  disturb(leader);
  const startMs = cluster.clock.now();
  await cluster.until(() => {
    const [one, other] = others.map((id) => cluster.replica(id).engine.leader?.replica);
    return one !== undefined && one !== leader && one === other;
  });
  return cluster.clock.now() - startMs;
}

const freeze = (cluster: SimulatedCluster) => (id: number) => cluster.machine(id).process!.pause();

for (const seed of seedsOfRun(1, 1))
  describe(`A cluster at a load average of 60 on two cores (seed ${seed})`, () => {
    const cases: readonly [EngineName, string, (cluster: SimulatedCluster) => number[]][] = [
      ['omnipaxos', 'all replicas', ({ ids }) => ids],
      ['omnipaxos', 'the leader', ({ proposer }) => [proposer]],
      ['omnipaxos', 'the followers', followersOf],
      ['paxos', 'all replicas', ({ ids }) => ids],
    ];
    for (const [engine, who, idsOf] of cases)
      for (const clerkCount of engine === 'paxos' ? [0] : [0, 2])
        it(`has no election and keeps serving for two minutes: ${who} of ${engine}, ${clerkCount} clerks`, async () => {
          const cluster = await start(seed, engine);
          const stalled = idsOf(cluster);
          overload(cluster, stalled, seed);
          await cluster.pass(onsetMs);
          // An election at the onset may have moved the leader.
          const added = idsOf(cluster).filter((id) => !stalled.includes(id));
          overload(cluster, added, seed + 1);
          await cluster.pass(onsetMs);
          const writers = clerkCount === 0 ? undefined : await Writers.start(cluster, clerkCount);
          const [before, outages] = [roundOf(cluster), countOutages(cluster)];
          await cluster.pass(120_000);
          const counts = { elections: roundOf(cluster) - before, outages: outages() };
          expect(counts).to.deep.equal({ elections: 0, outages: 0 });
          await writers?.stop();
        });

    for (const engine of ['paxos', 'omnipaxos'] as const)
      it(`keeps serving through a first stall of 1.2 s of all replicas of ${engine}`, async () => {
        const cluster = await start(seed, engine);
        const [before, outages] = [roundOf(cluster), countOutages(cluster)];
        await cluster.pass(1000 + cluster.simulation.randomFor('onset').between(0, helloIntervalMs));
        cluster.ids.forEach(freeze(cluster));
        // With a Hello interval before and the late resumption after it, the silence stays below 2 s.
        await cluster.pass(1200);
        for (const { process } of cluster.machines) {
          process!.resume();
          await cluster.pass(150);
        }
        await cluster.pass(3000);
        const counts = { elections: roundOf(cluster) - before, outages: outages() };
        expect(counts).to.deep.equal({ elections: 0, outages: 0 });
      });

    it('keeps a leader that stalls for 1.5 s right after a follower did', async () => {
      const cluster = await afterLoad(seed, 2000);
      const [before, outages] = [roundOf(cluster), countOutages(cluster)];
      for (const id of [...followersOf(cluster).slice(1), cluster.proposer]) {
        freeze(cluster)(id);
        await cluster.pass(1500);
        cluster.machine(id).process?.resume();
      }
      await cluster.pass(1000);
      const counts = { elections: roundOf(cluster) - before, outages: outages() };
      expect(counts).to.deep.equal({ elections: 0, outages: 0 });
    });

    it('replaces a leader within 300 ms after its connections have closed', async () => {
      const cluster = await afterLoad(seed, 2000);
      // The simulated network otherwise takes up to a second to report the exit of a process.
      cluster.simulation.network.failureDetectionMs = () => 1;
      const kill = (leader: number) => cluster.crash(leader, 'kill');
      expect(await replacementMs(cluster, kill)).to.be.at.most(300);
    });

    it('waits about 2 s for a silent leader, and no longer', async () => {
      const cluster = await afterLoad(seed, 2000);
      expect(await replacementMs(cluster, freeze(cluster))).to.be.within(1700, 2300);
    });

    it('replaces a silent leader within four election timeouts again a minute after the load', async () => {
      const cluster = await afterLoad(seed, 60_000);
      // The cluster has fallen asleep, and sim/timing/sleep has the bounds for that.
      for (const id of cluster.ids) cluster.replica(id).sleep.wake();
      await cluster.pass(500);
      expect(await replacementMs(cluster, freeze(cluster))).to.be.at.most(400);
    });

    it('reports the loss of the majority after 2 s', async () => {
      const cluster = await afterLoad(seed, 2000);
      const leader = cluster.replica(cluster.proposer);
      followersOf(cluster).forEach(freeze(cluster));
      await cluster.pass(1700);
      expect(leader.serving).to.equal(true);
      await cluster.pass(400);
      expect(leader.serving).to.equal(false);
    });
  });
