import { expect } from 'chai';
import {
  countElections,
  cpuQuota,
  healthyCluster,
  narrowLink,
  OpenLoopClients,
  othersThan,
  packetLoss,
  packetLossAfterDelays,
  repeat,
  slowSyncs,
  type Ailment,
} from './ailments.js';
import { voterCases } from './voter-cases.js';

const recoveryMs = 10_000;

const itWithVoters = voterCases();

/** Each ailment, the elections that it causes at the leader, and the cause in the status. A majority does not need the disk of its leader. */
const ailments: readonly (readonly [Ailment, number, string | undefined])[] = [
  [slowSyncs, 0, undefined],
  [cpuQuota, 1, 'cpu'],
  [packetLoss, 1, 'network'],
  [packetLossAfterDelays, 1, 'network'],
  [narrowLink, 1, 'network'],
];

describe('One sick member', () => {
  for (const [ailment, leaderElections, cause] of ailments)
    for (const role of ['leader', 'follower'])
      itWithVoters(
        `costs the clients of the others nothing after 10 s: a ${role} that ${ailment.name}`,
        async (voters, seed) => {
          const cluster = await healthyCluster(voters, seed);
          const followers = othersThan(cluster, cluster.proposer);
          const sick = role === 'leader' ? cluster.proposer : followers[seed % followers.length]!;
          const clients = new OpenLoopClients(cluster, othersThan(cluster, sick), ailment.putBytesPerSecond);
          await cluster.pass(1000);
          const elections = countElections(cluster);
          ailment.begin(cluster, sick);
          await cluster.pass(recoveryMs);
          const named = new Set<string>();
          repeat(cluster, 500, () => {
            for (const { id, slowCause } of cluster.replica(othersThan(cluster, sick)[0]!).status().peers)
              if (slowCause !== undefined) named.add(`${id}: ${slowCause}`);
          });
          const { failed, p99Ms } = await clients.measure(5000);
          expect([...named], 'slow members').to.deep.equal(cause === undefined ? [] : [`${sick}: ${cause}`]);
          expect(failed, 'failed calls').to.equal(0);
          expect(p99Ms, 'p99').to.be.below(40);
          expect(elections(), 'elections').to.equal(role === 'leader' ? leaderElections : 0);
        },
      );
});
