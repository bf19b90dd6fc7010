import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { compareBallots, formatBallot, type Ballot } from '../../../../src/replicated-log/ballot.js';
import type { Random } from '../../../../src/runtime/random.js';
import { isExhaustive } from '../../../support/run-settings.js';
import type { Claim, OmnipaxosCluster } from './cluster.js';

/** The partially connected clusters of figure 5 in the OmniPaxos paper. */
export type Figure = '5A' | '5B' | '5C';

export const figures: readonly { readonly figure: Figure; readonly serverCount: number }[] = [
  { figure: '5A', serverCount: 5 },
  { figure: '5B', serverCount: 5 },
  { figure: '5C', serverCount: 3 },
];

/** Roles of the servers at the time of the cut. */
interface Cut {
  /** The server that must lead next. */
  readonly successor: number;
  /** The ballot of the former leader. */
  readonly ballot: Ballot;
}

const lagSlots = 3;
/** Heartbeat rounds for which no election may follow that of the successor. */
const stableRounds = isExhaustive ? 6 : 3;

/**
 * Cuts the links as in a figure. The successor is a random server other than the leader.
 *
 * - 5A, quorum loss: only the successor's links remain. The leader runs but is connected to one server of five.
 * - 5B, constrained election: as 5A, but the leader is isolated, and the successor lacks entries that all others have.
 * - 5C, chained: leader and successor are disconnected from each other; the third server is connected to both.
 */
async function cutAs(figure: Figure, cluster: OmnipaxosCluster, random: Random): Promise<Cut> {
  await meet(cluster);
  // Cuts at any point of a round.
  await sleep(random.between(0, 1) * cluster.electionTimeoutMs);
  const settled = await cluster.waitUntilSettled();
  const successor = cluster.after(settled.server, 1 + random.below(cluster.peerCount - 1));
  const { server: leader, ballot } = figure === '5B' ? await leaveBehind(cluster, successor) : settled;
  if (figure !== '5A') cluster.faults.cut(leader, successor);
  if (figure !== '5C') cluster.faults.cut(cluster.others(successor), cluster.others(successor));
  return { successor, ballot };
}

/** Waits until all servers exchange heartbeats. Two that connect during a round do so in the next one. */
async function meet(cluster: OmnipaxosCluster): Promise<void> {
  const peers = cluster.servers.map((server) => cluster.peer(server));
  await cluster.waitFor('all servers are connected', () =>
    peers.every(({ core, registry }) => registry.peers.every((peer) => core.isConnected(peer))),
  );
  await cluster.waitFor('a heartbeat round passes', cluster.afterRounds(1));
}

/** Lets all other servers apply entries that one server misses. Returns their leader. */
async function leaveBehind(cluster: OmnipaxosCluster, server: number): Promise<Claim> {
  cluster.disconnect(server);
  const end = cluster.peer(server).acceptedEnd;
  for (let entry = 0; entry < lagSlots; entry += 1)
    await cluster.one(`missed by ${server}, ${entry}`, cluster.peerCount - 1, true);
  const leader = await cluster.waitUntilSettled();
  expect(cluster.peer(server).acceptedEnd, 'end of the log of the successor').to.equal(end);
  cluster.connect(server);
  return leader;
}

/** Proposes at every server that considers itself the leader, until one ballot has lasted for some rounds. */
async function lastingLeader(cluster: OmnipaxosCluster): Promise<Claim> {
  let ballot = cluster.highestPromise;
  let hasLasted = cluster.afterRounds(stableRounds);
  await cluster.waitFor('one leader lasts', () => {
    if (compareBallots(cluster.highestPromise, ballot) !== 0)
      [ballot, hasLasted] = [cluster.highestPromise, cluster.afterRounds(stableRounds)];
    // Includes deposed leaders, which learn of their successor by this.
    for (const { server } of cluster.leaders) cluster.propose(server, 'after the cut');
    return hasLasted() && compareBallots(cluster.leaders[0]?.ballot, ballot) === 0;
  });
  return cluster.leaders[0]!;
}

/** Applies the cut of a figure and checks the expected election. Returns the new leader. */
export async function survivesCut(
  figure: Figure,
  cluster: OmnipaxosCluster,
  random: Random,
): Promise<number> {
  await cluster.one('101', cluster.peerCount, true);
  const { successor, ballot } = await cutAs(figure, cluster, random);
  await cluster.waitFor(
    'a new leader is elected',
    () => compareBallots(cluster.leaders[0]?.ballot, ballot) > 0,
  );
  await cluster.one('first of the successor', 1, true);
  const first = formatBallot(cluster.highestPromise);
  const leader = await lastingLeader(cluster);
  const { wasLate } = cluster;
  // Every server of a chain reaches a majority, so a late heartbeat may elect any of them.
  if (figure !== '5C' || !wasLate) expect(leader.server, 'the leader').to.equal(successor);
  if (!wasLate) expect(formatBallot(leader.ballot), 'no other server claims a ballot').to.equal(first);
  return leader.server;
}
