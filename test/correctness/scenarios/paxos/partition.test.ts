import { expect } from 'chai';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { randomFor, repetitions, scenario, timeoutMs } from '../report.js';
import { PaxosCluster } from './cluster.js';

const suite = 'paxos';
const rounds = repetitions(20);

/** The tests of this group share one cluster, and each continues from the state of the previous one. */
describe('paxos', () => {
  let cluster: PaxosCluster;
  let slot = 0;

  before(async () => {
    cluster = await PaxosCluster.start({ peerCount: 5, random: randomFor('partition') });
  });
  after(() => cluster.close());

  scenario(suite, 'No decision if partitioned', timeoutMs, async ({ observe }) => {
    observe(cluster);
    cluster.faults.partition([0, 2], [1, 3], [4]);
    cluster.propose(1, slot, '111');
    // On a busy machine, the first connection can take longer than the wait for a decision.
    await until('the proposer reaches its partition', hangLimitMs, () => cluster.rpcCount > 0 || undefined);
    await cluster.expectAtMost(slot, 0);
  });

  scenario(suite, 'Decision in majority partition', timeoutMs, async ({ observe }) => {
    observe(cluster);
    // No new proposal is started: the proposer of peer 1 must still be running.
    const { rpcCount } = cluster;
    cluster.faults.partition([0], [1, 2, 3], [4]);
    await cluster.waitForMajority(slot);
    expect(cluster.rpcCount).to.be.above(rpcCount);
  });

  scenario(suite, 'All agree after full heal', timeoutMs, async ({ observe }) => {
    observe(cluster);
    cluster.propose(0, slot, '1000');
    cluster.propose(4, slot, '1004');
    cluster.faults.heal();
    await cluster.waitForAll(slot);
    expect(cluster.decidedValue(0, slot)).to.equal('111');
  });

  scenario(suite, 'One peer switches partitions', timeoutMs, async ({ observe }) => {
    observe(cluster);
    for (let round = 0; round < rounds; round += 1) {
      slot += 1;
      cluster.faults.partition([0, 1, 2], [3, 4]);
      cluster.propose(0, slot, String(slot * 10));
      cluster.propose(3, slot, String(slot * 10 + 1));
      await cluster.waitForMajority(slot);
      expect(cluster.decidedCount(slot)).to.be.at.most(3);
      cluster.faults.partition([0, 1], [2, 3, 4]);
      await cluster.waitForAll(slot);
    }
  });

  scenario(suite, 'One peer switches partitions, unreliable', timeoutMs, async ({ observe }) => {
    observe(cluster);
    for (let round = 0; round < rounds; round += 1) {
      slot += 1;
      cluster.faults.setAllUnreliable(true);
      cluster.faults.partition([0, 1, 2], [3, 4]);
      for (const index of cluster.indices) cluster.propose(index, slot, String(slot * 10 + index));
      await cluster.waitForDecided(slot, 3);
      expect(cluster.decidedCount(slot)).to.be.at.most(3);
      cluster.faults.partition([0, 1], [2, 3, 4]);
      cluster.faults.setAllUnreliable(false);
      await cluster.waitForAll(slot);
    }
  });
});
