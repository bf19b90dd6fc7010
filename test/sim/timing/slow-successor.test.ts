import { expect } from 'chai';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';
import { countElections, healthyCluster, OpenLoopClients, othersThan, repeat, throttle } from './ailments.js';
import { voterCases } from './voter-cases.js';

const recoveryMs = 10_000;

const itWithVoters = voterCases();

/** Throttles the present leader under a light load, and returns the elections in that time. */
async function throttleLeader(cluster: SimulatedCluster, durationMs: number): Promise<number> {
  const leader = cluster.proposer;
  const elections = countElections(cluster);
  const stopClients = repeat(cluster, 200, () => new OpenLoopClients(cluster, [cluster.proposer]).stop());
  const recover = throttle(cluster, leader);
  const endMs = cluster.clock.now() + durationMs;
  await cluster.until(() => elections() > 0 || cluster.clock.now() >= endMs, durationMs + 1000);
  recover();
  stopClients();
  await cluster.pass(500);
  return elections();
}

describe('After the voters have replaced a slow leader', () => {
  itWithVoters('they keep a successor that is slow too for ten minutes', async (voters, seed) => {
    const cluster = await healthyCluster(voters, seed);
    expect(await throttleLeader(cluster, recoveryMs)).to.equal(1);
    const startMs = cluster.clock.now();
    expect(await throttleLeader(cluster, 620_000)).to.equal(1);
    expect(cluster.clock.now() - startMs).to.be.above(480_000);
  });

  itWithVoters(
    'they replace it again if it returns to the lead while it is still slow',
    async (voters, seed) => {
      const cluster = await healthyCluster(voters, seed);
      const sick = cluster.proposer;
      const clients = new OpenLoopClients(cluster, othersThan(cluster, sick).slice(0, 1));
      throttle(cluster, sick);
      await cluster.pass(recoveryMs);
      const elections = countElections(cluster);
      cluster.replica(sick).engine.takeOver?.();
      await cluster.pass(recoveryMs);
      clients.stop();
      expect(elections()).to.equal(2);
      expect(cluster.proposer).not.to.equal(sick);
    },
  );

  itWithVoters('they replace a successor that falls ill a minute later', async (voters, seed) => {
    const cluster = await healthyCluster(voters, seed);
    expect(await throttleLeader(cluster, recoveryMs)).to.equal(1);
    await cluster.pass(60_000);
    expect(await throttleLeader(cluster, recoveryMs)).to.equal(1);
  });
});
