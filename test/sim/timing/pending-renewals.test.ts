import { expect } from 'chai';
import { seedsOfRun } from '../../support/exhaustive.js';
import { FloodedCluster } from './floods.js';

const lease = 7n;
const ttlMs = 3000;
/** The turns of two other replicas, a probe and a commit. */
const expiryDelayMs = 1500;

for (const seed of seedsOfRun(1, 2)) {
  describe(`A renewal that reaches a follower in time, and the log too late (seed ${seed})`, () => {
    let cluster: FloodedCluster;
    let follower: number;
    let other: number;

    /** Delays the proposals of the follower, as a backlog of writes does. */
    function delayProposals(delayMs: number): void {
      const { log } = cluster.replica(follower).engine;
      const propose = log.propose.bind(log);
      log.propose = (proposed) => cluster.clock.sleep(delayMs).then(() => propose(proposed));
    }

    beforeEach(async () => {
      cluster = await FloodedCluster.of('omnipaxos', seed, Infinity);
      [follower = 0, other = 0] = cluster.followers;
      await cluster.grant(lease, ttlMs / 1000);
    });

    for (const isCut of [false, true]) {
      it(`keeps the lease for another TTL${isCut ? ', although the followers do not reach each other' : ''}`, async () => {
        if (isCut) cluster.cut(follower, other);
        await cluster.pass(ttlMs - 100);
        delayProposals(3000);
        const { renew, responses } = cluster.keepAlive(follower, lease);
        renew();
        await cluster.until(() => responses.length > 0);
        expect(responses[0]?.ttlSeconds).to.equal(ttlMs / 1000);
        expect(responses[0]?.waitMs, 'the response follows the commit').to.be.at.least(3000);
        const renewedMs = cluster.clock.now();
        await cluster.until(() => !cluster.hasLease(other, lease), 2 * ttlMs);
        expect(cluster.clock.now() - renewedMs).to.be.within(ttlMs - 100, ttlMs + expiryDelayMs);
      });
    }

    it('does not keep the lease if the follower has lost the majority', async () => {
      await cluster.pass(ttlMs - 100);
      cluster.isolate(follower);
      cluster.keepAlive(follower, lease).renew();
      await cluster.until(() => !cluster.hasLease(other, lease), expiryDelayMs);
    });
  });
}
