import { expect } from 'chai';
import { encodeCommand } from '../../../src/state/parts/command.js';
import type { OmnipaxosEngine } from '../../../src/replica/engine/omnipaxos-engine.js';
import { compareBallots, formatBallot, type Ballot } from '../../../src/replicated-log/ballot.js';
import { majorityOf } from '../../../src/replicated-log/ids.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

type Link = readonly [number, number];

/** As in the clusters of the simulator. */
const electionTimeoutMs = 100;
/** Election timeouts until a leader commits after a cut, and for how many more no other replica may claim a ballot. */
const recoveryTimeouts = 5;
const stableTimeouts = 6;
const stepMs = electionTimeoutMs / 5;

const startCluster = (replicaCount: number, clusterSeed: number): Promise<SimulatedCluster> =>
  SimulatedCluster.start({
    engine: 'omnipaxos',
    replicaCount,
    seed: clusterSeed,
    network: { delayLimitMs: 1 },
    diskLatency: { syncLimitMs: 1, slowFraction: 0, slowSyncLimitMs: 1 },
  });

const statusOf = (cluster: SimulatedCluster, id: number) => cluster.replica(id).engine.leader;
const leads = (cluster: SimulatedCluster, id: number): boolean => {
  const status = statusOf(cluster, id);
  return status?.replica === id && status.phase === 'leading';
};

/** Proposes a command, and resolves with whether it was committed. */
const commit = (cluster: SimulatedCluster, id: number): Promise<boolean> =>
  cluster
    .replica(id)
    .engine.log.propose({
      command: encodeCommand({ kind: 'open-session', idOffset: 0 }),
      signal: new AbortController().signal,
    })
    .then(
      () => true,
      () => false,
    );

const linksOf = (replicaCount: number): Link[] =>
  Array.from({ length: replicaCount }, (_, left) =>
    Array.from({ length: left }, (__, right): Link => [right, left]),
  ).flat();

/** Every graph in which a replica is connected to a majority, itself included. */
const graphs = (replicaCount: number): Link[][] => {
  const all = linksOf(replicaCount);
  const hasQuorum = (links: readonly Link[]) =>
    Array.from(
      { length: replicaCount },
      (_, node) => links.filter((link) => link.includes(node)).length + 1,
    ).some((connected) => connected >= majorityOf(replicaCount));
  return Array.from({ length: 2 ** all.length }, (_, bits) =>
    all.filter((_link, index) => (bits & (1 << index)) !== 0),
  ).filter(hasQuorum);
};

/** The highest ballot that a replica has claimed. */
const highestClaim = (cluster: SimulatedCluster): string => {
  const promised = cluster.ids.map(
    (id) => (cluster.replica(id).engine as OmnipaxosEngine).peer.core.log.promised,
  );
  return formatBallot(
    promised.reduce<Ballot | undefined>(
      (highest, ballot) => (compareBallots(ballot, highest) > 0 ? ballot : highest),
      undefined,
    ),
  );
};

/**
 * Leaves only these links, with the leader at node 0. Returns the election timeouts until a leader commits that no other replica
 * replaces.
 */
async function recoveryAfter(cluster: SimulatedCluster, links: readonly Link[]): Promise<number> {
  const { ids } = cluster;
  await cluster.until(() => ids.every((id) => statusOf(cluster, id)?.replica === cluster.proposer));
  const shift = cluster.proposer - 1;
  const idOf = (node: number) => ((node + shift) % ids.length) + 1;
  for (const link of linksOf(ids.length)) {
    if (!links.some(([left, right]) => left === link[0] && right === link[1]))
      cluster.cut(idOf(link[0]), idOf(link[1]));
  }
  const cutAtMs = cluster.clock.now();
  let claim = highestClaim(cluster);
  let committedAtMs = Infinity;
  for (
    let passedMs = 0;
    passedMs < (recoveryTimeouts + stableTimeouts) * electionTimeoutMs;
    passedMs += stepMs
  ) {
    for (const id of ids.filter((each) => leads(cluster, each))) {
      const claimBefore = claim;
      void commit(cluster, id).then((isCommitted) => {
        if (isCommitted && claim === claimBefore)
          committedAtMs = Math.min(committedAtMs, cluster.clock.now());
      });
    }
    await cluster.pass(stepMs);
    if (highestClaim(cluster) === claim) continue;
    claim = highestClaim(cluster);
    committedAtMs = Infinity;
  }
  return (committedAtMs - cutAtMs) / electionTimeoutMs;
}

/** Returns one of `sliceCount` parts of all graphs. A leader at another node is the leader at node 0 of another graph. */
const sliceOf = (replicaCount: number, sliceCount: number, slice: number): Link[][] =>
  graphs(replicaCount).filter((_links, graph) => graph % sliceCount === slice);

describe('OmniPaxos under partial connectivity', () => {
  for (const [replicaCount, sliceCount] of [
    [3, 1],
    [5, 31],
  ] as const) {
    for (let slice = 0; slice < sliceCount; slice += 1) {
      if (!seedsOfRun(1, 6).some((next) => slice === next % sliceCount)) continue;
      it(`elects one lasting leader in every graph of ${replicaCount} replicas, slice ${slice + 1} of ${sliceCount}`, async () => {
        for (const [graph, links] of sliceOf(replicaCount, sliceCount, slice).entries()) {
          const cluster = await startCluster(replicaCount, seed + graph * sliceCount + slice);
          const name = `seed ${seed}, links ${links.map((link) => link.join('-')).join(' ')}`;
          expect(
            await recoveryAfter(cluster, links),
            `${name}: election timeouts until a lasting leader commits`,
          ).to.be.at.most(recoveryTimeouts);
        }
      });
    }
  }

  it('deposes a leader at the end of a chain, which then reports its successor', async () => {
    const cluster = await startCluster(3, 1);
    const first = cluster.proposer;
    const [middle, last] = cluster.ids.filter((id) => id !== first) as [number, number];
    cluster.cut(first, last);
    await cluster.until(() => leads(cluster, last), 5 * electionTimeoutMs);
    await cluster.pass(2 * electionTimeoutMs);
    if (leads(cluster, first)) void commit(cluster, first);
    await cluster.pass(electionTimeoutMs);
    expect([leads(cluster, first), leads(cluster, last)]).to.deep.equal([false, true]);
    expect(statusOf(cluster, first)?.replica).to.equal(last);
    cluster.crash(last);
    await cluster.until(() => leads(cluster, first) || leads(cluster, middle), 6 * electionTimeoutMs);
  });

  for (const clusterSeed of seedsOfRun(3, 5))
    it(`elects a deposed leader again if its successor has failed and only it is connected to a majority (seed ${clusterSeed})`, async () => {
      const cluster = await startCluster(5, clusterSeed);
      const leader = cluster.proposer;
      const [successor, ...others] = cluster.ids.filter((id) => id !== leader) as [number, ...number[]];
      cluster.cut(leader, successor);
      await cluster.until(() => leads(cluster, successor), 5 * electionTimeoutMs);
      void commit(cluster, leader);
      await cluster.pass(20);
      expect(statusOf(cluster, leader)?.phase).to.equal('recovering');
      cluster.crash(successor);
      for (const one of others) for (const other of others) if (one < other) cluster.cut(one, other);
      await cluster.until(() => leads(cluster, leader), 5 * electionTimeoutMs);
      expect(await cluster.run(commit(cluster, leader), electionTimeoutMs)).to.equal(true);
    });
});
