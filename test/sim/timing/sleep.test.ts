import { expect } from 'chai';
import { KVService, LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { seededRandom, type Random } from '../../../src/runtime/random.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { contextOf, etcdApiOf } from './etcd-api.js';
import { evenDisks } from './writers.js';

/** Each fault returns the replicas at which requests must succeed. */
const faults: Record<string, (cluster: SimulatedCluster, leader: number, others: number[]) => number[]> = {
  'the leader is killed': (cluster, leader, others) => (cluster.crash(leader, 'kill'), others),
  'the leader loses its power': (cluster, leader, others) => (cluster.crash(leader, 'power'), others),
  'the leader hangs': (cluster, leader, others) => (cluster.machine(leader).process!.pause(), others),
  'the leader is cut off': (cluster, leader, others) => (cluster.isolate(leader), others),
  'a follower hangs': (cluster, leader, [follower, ...rest]) => {
    cluster.machine(follower!).process!.pause();
    return [leader, ...rest];
  },
  'the leader reaches only one follower': (cluster, leader, [hub, ...rest]) => {
    for (const id of rest) cluster.cut(leader, id);
    return [hub!];
  },
};

for (const seed of seedsOfRun(1, 4))
  for (const replicaCount of [3, 5])
    describe(`An idle cluster of ${replicaCount} (seed ${seed})`, () => {
      let random: Random;
      let cluster: SimulatedCluster;
      let leader: number;
      let others: number[];

      const sleepers = (ids = cluster.ids) => ids.filter((id) => cluster.replica(id).sleep.isAsleep);
      const write = (id: number, value: string) =>
        etcdApiOf(cluster, id).call(KVService.put, put('key', value), contextOf());
      const read = (id: number) => etcdApiOf(cluster, id).call(KVService.range, range('key'), contextOf());

      /** Ends at a random moment between two rounds. */
      async function untilAllSleep(): Promise<void> {
        await cluster.until(() => sleepers().length === replicaCount, 15_000);
        await cluster.pass(random.between(500, 1500));
        expect(sleepers()).to.deep.equal(cluster.ids);
      }

      async function timeOf(condition: () => boolean): Promise<number> {
        const startMs = cluster.clock.now();
        await cluster.until(condition);
        return cluster.clock.now() - startMs;
      }

      beforeEach(async function () {
        random = seededRandom(seed + this.currentTest!.title.length);
        cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed, replicaCount, ...evenDisks });
        for (const id of cluster.ids) cluster.replica(id).readProbe.start();
        leader = cluster.proposer;
        others = cluster.ids.filter((id) => id !== leader);
        await cluster.run(write(leader, 'before'));
        await untilAllSleep();
      });

      it('stays asleep and ready, and keeps its leader and its patience', async () => {
        const leaders = () => cluster.ids.map((id) => cluster.replica(id).engine.leader);
        const before = leaders();
        const endMs = cluster.clock.now() + 20_000;
        const isResting = (id: number) => cluster.replica(id).sleep.isAsleep && cluster.replica(id).serving;
        await cluster.until(() => cluster.clock.now() > endMs || !cluster.ids.every(isResting));
        expect(cluster.clock.now()).to.be.above(endMs);
        expect(leaders()).to.deep.equal(before);
        for (const id of cluster.ids)
          expect(cluster.replica(id).registry.patience.extend(0), 'a sleep is no stall').to.be.below(200);
      });

      it('sends few Hellos, and keeps every pair in contact', async () => {
        let hellos = 0;
        for (const id of cluster.ids) cluster.replica(id).helloProtocol.exchanged.add(() => (hellos += 1));
        const endMs = cluster.clock.now() + 20_000;
        const reachesAll = (id: number) =>
          cluster.replica(id).registry.activeReplicas(600).length === replicaCount;
        await cluster.until(() => cluster.clock.now() > endMs || !cluster.ids.every(reachesAll));
        expect(cluster.clock.now()).to.be.above(endMs);
        const pairs = (replicaCount * (replicaCount - 1)) / 2;
        expect(hellos / pairs / 40, 'of each pair in a round').to.be.within(1.2, 1.35);
      });

      it('wakes for a read and for a write, and sleeps again', async () => {
        const reading = read(others[0]!);
        await cluster.pass(0);
        expect(sleepers([others[0]!])).to.deep.equal([]);
        await cluster.run(reading, 100);
        expect(sleepers([leader, others[0]!])).to.deep.equal([]);
        await untilAllSleep();
        await cluster.run(write(others[1]!, 'after'), 100);
        await cluster.pass(50);
        expect(sleepers()).to.deep.equal([]);
        await untilAllSleep();
      });

      it('stays awake while a lease exists', async () => {
        const api = etcdApiOf(cluster, leader);
        await cluster.run(api.call(LeaseService.leaseGrant, { ID: 7n, TTL: 600n }, contextOf()));
        await cluster.pass(100);
        const endMs = cluster.clock.now() + 10_000;
        await cluster.until(() => cluster.clock.now() > endMs || sleepers().length > 0);
        expect(sleepers()).to.deep.equal([]);
        await cluster.run(api.call(LeaseService.leaseRevoke, { ID: 7n }, contextOf()));
        await untilAllSleep();
      });

      it('wakes when a connection closes', async () => {
        cluster.simulation.network.failureDetectionMs = () => 1;
        cluster.crash(others[0]!, 'kill');
        await cluster.pass(2);
        expect(sleepers([leader, ...others.slice(1)])).to.deep.equal([]);
      });

      it('replaces a killed leader within 300 ms, without a request', async () => {
        // The kernel closes the connections of a killed process at once.
        cluster.simulation.network.failureDetectionMs = () => 1;
        cluster.crash(leader, 'kill');
        const leads = (id: number) => cluster.replica(id).engine.leader?.phase === 'leading';
        expect(await timeOf(() => others.some(leads))).to.be.below(300);
      });

      it('replaces a hung leader within 1.5 s, without a request', async () => {
        cluster.machine(leader).process!.pause();
        const leads = (id: number) => cluster.replica(id).engine.leader?.phase === 'leading';
        expect(await timeOf(() => others.some(leads))).to.be.below(1500);
      });

      for (const role of ['leader', 'follower'])
        it(`reports the loss of the majority after two Hello intervals, at the ${role}`, async () => {
          const id = role === 'leader' ? leader : others[0]!;
          const replica = cluster.replica(id);
          // The leader then asks no follower in its next round, which delays its notice the most.
          await cluster.run(replica.helloProtocol.nextRound());
          await cluster.pass(50);
          cluster.isolate(id);
          // The last message is still in transit.
          await cluster.pass(1020);
          expect([replica.serving, replica.hasLeader]).to.deep.equal([false, false]);
          // The monitors of health and of watches are periodic, and must have their usual pace from now on.
          expect(replica.sleep.isAsleep).to.equal(false);
          cluster.heal();
          await untilAllSleep();
        });

      for (const [name, strike] of Object.entries(faults))
        for (const kind of ['read', 'write'])
          it(`completes a ${kind} within 1 s if ${name}`, async () => {
            const served = strike(cluster, leader, others);
            const id = served[random.below(served.length)]!;
            await cluster.pass(random.below(2) * random.between(0, 600));
            if (kind === 'write') await cluster.run(write(id, 'after'), 1000);
            const { kvs } = await cluster.run(read(id), 1000);
            expect(kvs[0]?.value.toString()).to.equal(kind === 'write' ? 'after' : 'before');
          });
    });
