import { expect } from 'chai';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';
import {
  countElections,
  healthyCluster,
  narrowLink,
  OpenLoopClients,
  othersThan,
  repeat,
  spreadOut,
  throttle,
} from './ailments.js';
import { voterCases } from './voter-cases.js';

const itWithVoters = voterCases();

/** Counts the elections while two members have clients. */
async function electionsDuring(cluster: SimulatedCluster, durationMs: number): Promise<number> {
  const clients = new OpenLoopClients(cluster, othersThan(cluster, cluster.proposer).slice(0, 2));
  const elections = countElections(cluster);
  await cluster.pass(durationMs);
  clients.stop();
  return elections();
}

describe('The voters keep their leader', () => {
  itWithVoters('if all are stopped for 80 of each 100 ms', async (voters, seed) => {
    const cluster = await healthyCluster(voters, seed);
    const random = cluster.simulation.randomFor('quotas');
    for (const id of cluster.ids) cluster.clock.timer(random.between(0, 100), () => throttle(cluster, id));
    expect(await electionsDuring(cluster, 20_000)).to.equal(0);
  });

  for (const share of [0.01, 0.03, 0.1])
    itWithVoters(`if all links lose ${100 * share} % of their packets`, async (voters, seed) => {
      const cluster = await healthyCluster(voters, seed);
      const clients = new OpenLoopClients(cluster, othersThan(cluster, cluster.proposer).slice(0, 2));
      for (const { host } of cluster.machines) cluster.simulation.network.losePackets(host, share);
      // If the first lost packets stall the links to a majority at once, the leader looks as if it hung.
      const atOnset = countElections(cluster);
      await cluster.pass(2000);
      expect(atOnset(), 'elections at the onset').to.be.at.most(1);
      const elections = countElections(cluster);
      await cluster.pass(20_000);
      clients.stop();
      expect(elections()).to.equal(0);
    });

  // A rare onset cuts the leader off from a majority for longer than the followers wait.
  itWithVoters(
    'in at least eight of ten clusters whose links begin to lose 10 % of their packets',
    async (voters, seed) => {
      let elections = 0;
      let runs = 0;
      // Three of ten can occur by chance, so the share of 50 clusters decides then.
      for (; runs < 50; runs += 1) {
        if (runs === 10 && elections <= 2) break;
        const cluster = await healthyCluster(voters, 10 * seed + runs);
        for (const { host } of cluster.machines) cluster.simulation.network.losePackets(host, 0.1);
        elections += await electionsDuring(cluster, 2000);
      }
      expect(elections).to.be.at.most(runs / 5);
    },
  );

  itWithVoters('if it has always been 80 ms away', async (voters, seed) => {
    const cluster = await healthyCluster(voters, seed, ({ simulation, machines }) =>
      simulation.network.setDistance(machines[0]!.host, 40),
    );
    cluster.replica(1).engine.takeOver?.();
    await cluster.pass(1000);
    expect(cluster.proposer).to.equal(1);
    expect(await electionsDuring(cluster, 15_000)).to.equal(0);
  });

  itWithVoters('if it computes for 80 of each 100 ms', async (voters, seed) => {
    const cluster = await healthyCluster(voters, seed);
    const process = cluster.machine(cluster.proposer).process!;
    repeat(cluster, 100, () => process.work(80));
    expect(await electionsDuring(cluster, 15_000)).to.equal(0);
  });

  itWithVoters('if it is short of CPU time for 2 s in every 10', async (voters, seed) => {
    const cluster = await healthyCluster(voters, seed);
    const leader = cluster.proposer;
    repeat(cluster, 10_000, () => cluster.clock.timer(2000, throttle(cluster, leader)));
    expect(await electionsDuring(cluster, 25_000)).to.equal(0);
  });

  for (const [bytesPerSecond, links, prepare] of [
    [250_000, 'links', undefined],
    [2_500_000, 'links', undefined],
    [250_000, 'links are long and', spreadOut],
  ] as const)
    itWithVoters(
      `if all ${links} carry ${bytesPerSecond / 1000} kB/s, and puts fill those of the leader`,
      async (voters, seed) => {
        const cluster = await healthyCluster(voters, seed, prepare);
        const hosts = cluster.machines.map(({ host }) => host);
        for (const host of hosts) cluster.simulation.network.limitSending(host, hosts, bytesPerSecond);
        const elections = countElections(cluster);
        const clients = new OpenLoopClients(
          cluster,
          [cluster.proposer],
          (1.1 * bytesPerSecond) / (voters - 1),
        );
        await cluster.pass(12_000);
        clients.stop();
        expect(elections()).to.equal(0);
      },
    );

  itWithVoters('if a burst of puts fills its link for 3 s', async (voters, seed) => {
    const cluster = await healthyCluster(voters, seed);
    narrowLink.begin(cluster, cluster.proposer);
    // Heartbeats, probes and the messages around the values take about 45 kB for each follower in that time.
    const burstBytes = 750_000 / (voters - 1) - 45_000;
    const burst = new OpenLoopClients(cluster, [cluster.proposer], 2 * burstBytes);
    cluster.clock.timer(500, burst.stop);
    const elections = countElections(cluster);
    await cluster.pass(15_000);
    expect(elections()).to.equal(0);
  });
});
