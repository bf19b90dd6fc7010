import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { put } from '../../api/etcd/etcd-client.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';
import {
  countElections,
  healthyCluster,
  largePacketLoss,
  narrowLink,
  OpenLoopClients,
  othersThan,
  packetLoss,
  preempt,
  repeat,
  spreadOut,
  throttle,
} from './ailments.js';
import { contextOf, etcdApiOf } from './etcd-api.js';
import { voterCases } from './voter-cases.js';

const recoveryMs = 10_000;

const itWithVoters = voterCases();

/** Collects from now on what the status of one member says about another. */
function namedCauses(cluster: SimulatedCluster, observer: number, sick: number): Set<string | undefined> {
  const causes = new Set<string | undefined>();
  repeat(cluster, 500, () => {
    const { peers } = cluster.replica(observer).status();
    causes.add(peers.find(({ id }) => id === sick)?.slowCause);
  });
  return causes;
}

/** Sends a member one put in each interval, until the returned function is called. */
function putEvery(cluster: SimulatedCluster, id: number, intervalMs: number, valueBytes: number): () => void {
  const api = etcdApiOf(cluster, id);
  const request = put('key', 'x'.repeat(valueBytes));
  return repeat(cluster, intervalMs, () =>
    cluster.machine(id).process!.after(0, () => {
      api.call(KVService.put, request, contextOf()).catch(() => undefined);
    }),
  );
}

/** Makes the links of a member unsteady, although none of its heartbeats is missed. */
function varyDelay(cluster: SimulatedCluster, id: number): void {
  let turns = 0;
  repeat(cluster, 30, () => {
    turns += 1;
    cluster.simulation.network.setDistance(cluster.machine(id).host, turns % 3 === 0 ? 40 : 2);
  });
}

for (const seed of seedsOfRun(1, 2))
  describe(`A candidate that dies with the promise of an unsteady follower (seed ${seed})`, () => {
    for (const hasLeaderPromised of [false, true])
      it(`does not block a majority with this follower, if the leader has ${hasLeaderPromised ? 'promised too' : 'not promised'}`, async () => {
        const cluster = await healthyCluster(5, seed);
        const leader = cluster.proposer;
        const [candidate = 0, sick = 0, healthy = 0, dead = 0] = othersThan(cluster, leader);
        const clients = new OpenLoopClients(cluster, [healthy]);
        varyDelay(cluster, sick);
        cluster.crash(dead);
        await cluster.pass(3000);
        cluster.cut(candidate, healthy);
        if (!hasLeaderPromised) cluster.cut(candidate, leader);
        cluster.replica(candidate).engine.takeOver?.();
        await cluster.until(() => cluster.replica(sick).engine.leader?.replica === candidate, 1000);
        cluster.crash(candidate);
        expect((await clients.measure(1000)).failed).to.equal(0);
      });
  });

for (const seed of seedsOfRun(3, 5))
  describe(`Five voters of which three have unsteady links (seed ${seed})`, () => {
    it('replace a frozen leader without waiting for peers that have stopped hearing it', async () => {
      const cluster = await healthyCluster(5, seed);
      const leader = cluster.proposer;
      const followers = othersThan(cluster, leader);
      const stop = putEvery(cluster, leader, 100, 10);
      for (const id of followers.slice(1)) varyDelay(cluster, id);
      await cluster.pass(2000);
      stop();
      cluster.machine(leader).process!.pause();
      await cluster.pass(650);
      const leaders = followers.map((id) => cluster.replica(id).engine.leader?.replica ?? leader);
      expect(leaders.filter((id) => id !== leader)).to.have.length.above(2);
    });
  });

for (const seed of seedsOfRun(1, 2))
  for (const voters of [3, 5])
    describe(`${voters} voters whose followers have 2 Mbit/s (seed ${seed})`, () => {
      it('replace a killed leader within half a second, although long entries have stalled all links', async () => {
        const cluster = await healthyCluster(voters, seed);
        const leader = cluster.proposer;
        const followers = othersThan(cluster, leader);
        for (const id of followers) narrowLink.begin(cluster, id);
        const stop = putEvery(cluster, leader, 5000, 500_000);
        await cluster.pass(9500);
        stop();
        // The kernel closes the connections of a killed process at once.
        cluster.simulation.network.failureDetectionMs = () => 1;
        cluster.crash(leader, 'kill');
        await cluster.until(
          () => followers.some((id) => cluster.replica(id).engine.leader?.replica === id),
          500,
        );
      });
    });

describe('One sick member', () => {
  for (const role of ['leader', 'follower'])
    itWithVoters(
      `does not lead, and costs the clients of the others nothing: a ${role} that ${largePacketLoss.name}`,
      async (voters, seed) => {
        const cluster = await healthyCluster(voters, seed);
        const follower = othersThan(cluster, cluster.proposer)[seed % (voters - 1)]!;
        const sick = role === 'leader' ? cluster.proposer : follower;
        const clients = new OpenLoopClients(
          cluster,
          othersThan(cluster, sick),
          largePacketLoss.putBytesPerSecond,
        );
        await cluster.pass(1000);
        const elections = countElections(cluster);
        largePacketLoss.begin(cluster, sick);
        await cluster.pass(2000);
        const { failed, p99Ms } = await clients.measure(5000);
        expect(elections(), 'elections').to.equal(role === 'leader' ? 1 : 0);
        expect(failed, 'failed calls').to.equal(0);
        expect(p99Ms, 'p99').to.be.below(40);
      },
    );

  for (const seed of seedsOfRun(1, 1))
    it(`is replaced although the links of both followers are lossy: a leader that ${largePacketLoss.name} (seed ${seed})`, async () => {
      const cluster = await healthyCluster(3, seed);
      const leader = cluster.proposer;
      const followers = othersThan(cluster, leader);
      const stop = putEvery(cluster, leader, 100, 4000);
      cluster.simulation.network.losePackets(cluster.machine(followers[0]!).host, 0.15);
      await cluster.pass(4000);
      const elections = countElections(cluster);
      largePacketLoss.begin(cluster, leader);
      await cluster.pass(20_000);
      stop();
      expect(elections(), 'elections').to.be.above(0);
    });

  itWithVoters(
    `does not succeed a dead leader: a follower that ${largePacketLoss.name}`,
    async (voters, seed) => {
      const cluster = await healthyCluster(voters, seed);
      const leader = cluster.proposer;
      const sick = othersThan(cluster, leader)[seed % (voters - 1)]!;
      const stop = putEvery(cluster, leader, 100, 4000);
      largePacketLoss.begin(cluster, sick);
      await cluster.pass(cluster.simulation.randomFor('kill').between(3000, 5000));
      stop();
      cluster.crash(leader);
      const leaders = new Set<number | undefined>();
      repeat(cluster, 10, () => leaders.add(cluster.replica(sick).engine.leader?.replica));
      await cluster.pass(8000);
      expect([...leaders]).not.to.include(sick);
    },
  );

  itWithVoters(
    'is named with the right cause while all timers are a little late: a follower that loses packets',
    async (voters, seed) => {
      const cluster = await healthyCluster(voters, seed);
      const leader = cluster.proposer;
      const sick = othersThan(cluster, leader)[seed % (voters - 1)]!;
      for (const id of cluster.ids) throttle(cluster, id, 17);
      packetLoss.begin(cluster, sick);
      const clients = new OpenLoopClients(cluster, [leader]);
      await cluster.pass(recoveryMs);
      const causes = namedCauses(cluster, leader, sick);
      await clients.measure(3000);
      expect([...causes].filter((cause) => cause !== undefined)).to.deep.equal(['network']);
    },
  );

  itWithVoters(
    'does not depose the leader of an idle cluster: a follower that loses a fifth of its packets',
    async (voters, seed) => {
      const cluster = await healthyCluster(voters, seed);
      await cluster.pass(10_000);
      const elections = countElections(cluster);
      packetLoss.begin(cluster, othersThan(cluster, cluster.proposer)[seed % (voters - 1)]!);
      await cluster.pass(60_000);
      expect(elections()).to.equal(0);
    },
  );

  for (const role of ['leader pauses', 'others pause'])
    itWithVoters(
      `does not depose the leader while the ${role} now and then: a follower that loses packets`,
      async (voters, seed) => {
        const cluster = await healthyCluster(voters, seed);
        const leader = cluster.proposer;
        const [sick = 0, ...others] = othersThan(cluster, leader);
        for (const id of role === 'leader pauses' ? [leader] : others) {
          const process = cluster.machine(id).process!;
          repeat(cluster, 1013, () => {
            process.pause();
            cluster.clock.timer(40, () => process.resume());
          });
        }
        packetLoss.begin(cluster, sick);
        const elections = countElections(cluster);
        const stop = putEvery(cluster, leader, 100, 10);
        await cluster.pass(40_000);
        stop();
        expect(elections()).to.equal(0);
      },
    );

  itWithVoters(
    'does not depose the leader after a restart: a follower with unsteady links that reaches it last',
    async (voters, seed) => {
      const cluster = await healthyCluster(voters, seed);
      const leader = cluster.proposer;
      const sick = othersThan(cluster, leader)[seed % (voters - 1)]!;
      cluster.crash(sick);
      await cluster.pass(1000);
      varyDelay(cluster, sick);
      cluster.cut(sick, leader);
      cluster.boot(sick);
      const { ballot } = cluster.replica(leader).engine.leader!;
      await cluster.pass(1500);
      cluster.heal();
      await cluster.pass(3000);
      expect(cluster.replica(sick).engine.leader?.ballot).to.deep.equal(ballot);
    },
  );

  itWithVoters(
    'stays named although its responses are seconds apart: a follower with a narrow link',
    async (voters, seed) => {
      const cluster = await healthyCluster(voters, seed);
      const leader = cluster.proposer;
      const sick = othersThan(cluster, leader)[seed % (voters - 1)]!;
      narrowLink.begin(cluster, sick);
      const stop = putEvery(cluster, leader, 1000, 400_000);
      await cluster.pass(20_000);
      const causes = namedCauses(cluster, leader, sick);
      await cluster.pass(10_000);
      stop();
      expect([...causes]).to.deep.equal(['network']);
    },
  );

  itWithVoters(
    'is replaced on overloaded machines too: a leader with a narrow link',
    async (voters, seed) => {
      const cluster = await healthyCluster(voters, seed);
      const sick = cluster.proposer;
      for (const id of cluster.ids) preempt(cluster, id);
      const others = othersThan(cluster, sick);
      const clients = new OpenLoopClients(cluster, others, narrowLink.putBytesPerSecond);
      await cluster.pass(2000);
      narrowLink.begin(cluster, sick);
      await cluster.until(
        () => others.some((id) => cluster.replica(id).engine.leader?.replica === id),
        15_000,
      );
      clients.stop();
    },
  );

  itWithVoters('is replaced on a distant network too: a leader with a narrow link', async (voters, seed) => {
    const cluster = await healthyCluster(voters, seed, spreadOut);
    const sick = cluster.proposer;
    const clients = new OpenLoopClients(cluster, othersThan(cluster, sick), narrowLink.putBytesPerSecond);
    narrowLink.begin(cluster, sick);
    await cluster.pass(recoveryMs);
    clients.stop();
    expect(cluster.proposer).not.to.equal(sick);
  });
});
