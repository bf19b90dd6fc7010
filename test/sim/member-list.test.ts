import { expect } from 'chai';
import type { Member } from '../../gen/etcdserverpb/rpc.js';
import { ClusterApi } from '../../src/api/etcd/cluster.js';
import { memberNumber } from '../../src/api/etcd/header.js';
import type { EngineName } from '../../src/replica/engine/engine.js';
import { changeDistanceSlots, isSettled } from '../../src/replicated-log/membership.js';
import { CallError } from '../../src/rpc/call-error.js';
import { Cancellation } from '../../src/runtime/cancellation.js';
import { seedsOfRun } from '../support/exhaustive.js';
import { rejection } from '../support/rejection.js';
import { SimulatedCluster } from '../support/simulated-cluster.js';
import { change, expectService, idOn, never, settled } from './member-scenarios.js';

const learner = 4;

/** Voters on the machines 1 to 3, and a learner. A change takes as many slots as in a real cluster. */
async function withLearner(engine: EngineName, seed: number): Promise<SimulatedCluster> {
  const cluster = await SimulatedCluster.start({ engine, seed, replicaCount: 4, changeDistanceSlots });
  await settled(cluster, 1, await change(cluster, 1, [], [learner]));
  await cluster.run(cluster.clerk().put('key', 'old'));
  const machine = cluster.machine(learner);
  cluster.cluster.rejoin(machine);
  await cluster.until(() => cluster.cluster.replicaOn(machine)?.membership.nextId === 6);
  await cluster.pass(1000);
  return cluster;
}

const apiAt = (cluster: SimulatedCluster, machine: number): ClusterApi =>
  new ClusterApi(cluster.replica(machine), { clients: 'http', peers: 'http' });

const memberOn = (cluster: SimulatedCluster, machine: number): Pick<Member, 'ID'> => ({
  ID: memberNumber(cluster.replica(machine).identity.clusterId, idOn(cluster, machine)),
});

const votersIn = (members: readonly Member[]): bigint[] =>
  members.filter(({ isLearner }) => !isLearner).map(({ ID }) => ID);

/** Reads the lists of the machines after every event, so that the test acts on the first one that fits. */
async function untilListed(
  cluster: SimulatedCluster,
  machines: readonly number[],
  fits: (voters: bigint[]) => boolean,
): Promise<void> {
  const { time } = cluster.simulation;
  const endMs = time.nowMs + 30_000;
  while (time.nowMs < endMs) {
    for (const machine of machines) {
      const list = apiAt(cluster, machine).memberList({ linearizable: false }, () => Promise.resolve());
      if (fits(votersIn((await list).members))) return;
    }
    const { steps } = time;
    await cluster.until(() => time.steps > steps);
  }
  expect.fail('no list has the expected voters');
}

/** The machines of the voters, by their roles. */
function rolesOf({ proposer: leader }: SimulatedCluster): Record<'leader' | 'staying' | 'old', number> {
  const [staying = 0, old = 0] = [1, 2, 3].filter((machine) => machine !== leader);
  return { leader, staying, old };
}

for (const engine of ['omnipaxos', 'paxos'] as const)
  for (const seed of seedsOfRun(1, 1))
    describe(`The member list of ${engine} (seed ${seed})`, () => {
      it('has a third voter only when the leader may fail', async () => {
        const cluster = await withLearner(engine, seed);
        const { leader, staying, old } = rolesOf(cluster);
        cluster.crash(old);
        await settled(cluster, leader, await change(cluster, leader, [], [old]));
        await cluster.pass(1000);
        const request = { add: [idOn(cluster, learner)], remove: [] };
        cluster
          .replica(leader)
          .memberOperations.begin(request, never)
          .catch(() => undefined);
        await untilListed(cluster, [leader, staying, learner], (voters) => voters.length === 3);
        cluster.crash(leader);
        await expectService(cluster);
      });

      it('has the successor of a lost voter only when the leader may fail', async () => {
        const cluster = await withLearner(engine, seed);
        const { leader, staying, old } = rolesOf(cluster);
        const { ID } = memberOn(cluster, learner);
        cluster.crash(old);
        await change(cluster, leader, [learner], [old]);
        await untilListed(cluster, [leader, staying, learner], (voters) => voters.includes(ID));
        cluster.crash(leader);
        await expectService(cluster);
      });

      it('lacks a removed voter only when that one and the leader may fail', async () => {
        const cluster = await withLearner(engine, seed);
        await settled(cluster, 1, await change(cluster, 1, [learner], []));
        await cluster.pass(1000);
        const { proposer: leader } = cluster;
        const [old = 0, ...others] = cluster.ids.filter((machine) => machine !== leader);
        const { ID } = memberOn(cluster, old);
        await change(cluster, leader, [], [old]);
        await untilListed(cluster, [leader, ...others], (voters) => !voters.includes(ID));
        for (const machine of [leader, old]) cluster.crash(machine);
        await expectService(cluster);
      });

      it('lets a promotion that is under way be requested again, and then the leader may fail', async () => {
        const cluster = await withLearner(engine, seed);
        const { leader, old } = rolesOf(cluster);
        const member = memberOn(cluster, learner);
        cluster.crash(old);
        await change(cluster, leader, [learner], [old]);
        const { members } = await cluster.run(apiAt(cluster, leader).memberPromote(member, never));
        expect(votersIn(members)).to.have.lengthOf(3).and.include(member.ID);
        cluster.crash(leader);
        await expectService(cluster);
      });

      it('lets concurrent promotions of one learner succeed, but no later one', async () => {
        const cluster = await withLearner(engine, seed);
        const member = memberOn(cluster, learner);
        const promote = async (machine: number): Promise<boolean> => {
          await apiAt(cluster, machine).memberPromote(member, never);
          return isSettled(cluster.replica(machine).membership);
        };
        expect(await cluster.run(Promise.all([1, 2, 3].map(promote)))).to.deep.equal([true, true, true]);
        const { message } = await rejection(cluster.run(promote(1)), CallError);
        expect(message).to.include('can only promote a learner');
      });

      it('reports an unknown outcome if the caller of a waiting promotion gives up', async () => {
        const cluster = await withLearner(engine, seed);
        await change(cluster, 1, [learner], []);
        const deadline = new Cancellation();
        const promotion = apiAt(cluster, 1).memberPromote(memberOn(cluster, learner), deadline);
        deadline.abort();
        expect((await rejection(cluster.run(promotion), CallError)).reason).to.equal('OUTCOME_UNKNOWN');
      });
    });
