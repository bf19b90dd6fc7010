import { expect } from 'chai';
import { formatBallot } from '../../../../src/replicated-log/ballot.js';
import { isExhaustive } from '../../../support/run-settings.js';
import { shuffled } from '../random-choices.js';
import { repetitions } from '../report.js';
import type { OmnipaxosCluster } from './cluster.js';
import { longElectionTimeoutMs } from './election-timeout.js';
import { figures, survivesCut } from './partial-connectivity.js';
import { omnipaxosScenario, withEitherCut } from './scenario.js';

/** The distinct ballots that the servers have promised. */
const ballotsOf = (cluster: OmnipaxosCluster): string[] => [
  ...new Set(cluster.servers.map((server) => formatBallot(cluster.peer(server).core.log.promised))),
];

describe('omnipaxos', () => {
  omnipaxosScenario(
    'Initial election',
    { serverCount: 3, electionTimeoutMs: longElectionTimeoutMs },
    async (cluster) => {
      const { server: leader, ballot } = await cluster.waitUntilSettled();
      await cluster.waitFor('heartbeat rounds pass', cluster.afterRounds(isExhaustive ? 5 : 2));
      expect(ballotsOf(cluster), 'ballots').to.deep.equal([formatBallot(ballot)]);
      expect(await cluster.checkOneLeader()).to.equal(leader);
    },
  );

  withEitherCut('Re-election', { serverCount: 3 }, async (cluster) => {
    const first = await cluster.checkOneLeader();
    cluster.disconnect(first);
    await cluster.checkOneLeader();
    cluster.connect(first);
    const { server: second } = await cluster.waitUntilSettled();

    const follower = cluster.after(second, 1);
    cluster.disconnect(second, follower);
    await cluster.checkNoLeader();

    cluster.connect(follower);
    await cluster.checkOneLeader();
    cluster.connect(second);
    await cluster.waitUntilSettled();
  });

  withEitherCut('Many elections', { serverCount: 7 }, async (cluster, { random }) => {
    let leader = await cluster.checkOneLeader();
    for (let round = 1; round <= repetitions(9); round += 1) {
      // The labs choose all three at random; a round that leaves the leader alone tests nothing.
      const away = [leader, ...shuffled(cluster.others(leader), random).slice(0, 2)];
      cluster.disconnect(...away);
      leader = await cluster.checkOneLeader();
      cluster.connect(...away);
    }
    await cluster.waitUntilSettled();
  });

  for (const { figure, serverCount } of figures) {
    withEitherCut(`Fig ${figure}`, { serverCount }, async (cluster, { random }) => {
      await survivesCut(figure, cluster, random);
    });
  }
});
