import { expect } from 'chai';
import { scenario, timeoutMs } from '../report.js';
import { eventually } from '../wait-until.js';
import { PaxosCluster } from './cluster.js';

const suite = 'paxos';

const hasVoted = (cluster: PaxosCluster, index: number, slot: number): boolean =>
  cluster
    .peer(index)
    .openInstances()
    .some(
      ([open, { acceptor }]) => open === slot && acceptor.phase === 'open' && acceptor.vote !== undefined,
    );

/**
 * Leaves two peers that voted for "y", which was chosen, and one that voted for "x" earlier, without any connected peer
 * that has the decision. Then `finder` proposes a third value.
 */
async function findChosenValue(cluster: PaxosCluster, slot: number, finder: number): Promise<void> {
  const { faults } = cluster;
  faults.heal();
  faults.loseAt([1, 2, 4], 'Accept');
  cluster.propose(0, slot, 'x');
  await eventually('peer 3 votes for "x"', () => hasVoted(cluster, 3, slot));
  faults.partition([1, 2, 4]);
  await cluster.waitForCalls();

  faults.loseAt([1, 2, 4], 'Decide');
  cluster.propose(4, slot, 'y');
  await cluster.waitForDecided(slot, 1);
  faults.partition([1, 2, 3]);
  await cluster.waitForCalls();
  expect(cluster.decidedCount(slot), 'only the proposer of "y" has the decision').to.equal(1);

  faults.loseAt([1, 2, 4]);
  cluster.propose(finder, slot, 'z');
  await cluster.waitForDecided(slot, 4);
  expect(cluster.decidedValue(finder, slot)).to.equal('y');
}

describe('paxos', () => {
  scenario(suite, 'A chosen value is found by its votes', timeoutMs, ({ random, observe }) =>
    PaxosCluster.with({ peerCount: 5, random }, async (cluster) => {
      observe(cluster);
      // The vote for "x" is the last one that peer 1 receives, and the first one that peer 3 receives.
      await findChosenValue(cluster, 0, 1);
      await findChosenValue(cluster, 1, 3);
    }),
  );
});
