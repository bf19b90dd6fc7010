import { expect } from 'chai';
import { seedsOfRun } from '../../support/exhaustive.js';
import { FloodedCluster } from './floods.js';

const linkBytesPerSecond = 8e6;
const ttlMs = 5000;
/** The turns of two other replicas. */
const expiryDelayMs = 1000;
const renewed = 1n;
const abandoned = 2n;

/** Each is given the follower at which the lease is renewed, and the connection of its client. */
const floods: Record<string, (cluster: FloodedCluster, follower: number, connection: object) => void> = {
  '1,000 puts of 50 kB on the same connection': (cluster, follower, connection) =>
    cluster.floodWithPuts(follower, connection, 1000, 50_000),
  'puts of 500 kB at all replicas': (cluster) => {
    for (const id of cluster.ids) cluster.floodWithPuts(id, {}, 22, 500_000);
  },
  '2,000 puts of 4 kB': (cluster, follower) => cluster.floodWithPuts(follower, {}, 2000, 4000),
  'lists, and puts of 1.5 MB at all replicas': (cluster, follower, connection) => {
    cluster.floodWithLists(follower, connection, 100);
    for (const id of cluster.ids) cluster.floodWithPuts(id, {}, 8, 1_500_000);
  },
  '10,000 renewals, and puts of 50 kB at the leader': (cluster, follower) => {
    cluster.floodWithRenewals(follower, {}, 10_000);
    cluster.floodWithPuts(cluster.proposer, {}, 200, 50_000);
  },
};

describe('Leases of 5 s with links of 8 MB/s', () => {
  const all = Object.entries(floods);
  const variants = (['omnipaxos', 'paxos'] as const).flatMap((engine) =>
    all.map(([name, flood]) => ({ engine, name, flood })),
  );
  for (const [index, seed] of seedsOfRun(1, variants.length).entries()) {
    const { engine, name, flood } = variants[index % variants.length]!;
    // A batch of `paxos` can lose several slots in a row to the large values of other replicas.
    const competes = engine === 'paxos' && name.includes('all replicas');

    it(`last only if they are renewed, beside ${name} (${engine}, seed ${seed})`, async () => {
      const cluster = await FloodedCluster.of(engine, seed, linkBytesPerSecond);
      const [follower = 0] = cluster.followers;
      await cluster.grant(renewed, ttlMs / 1000);
      await cluster.grant(abandoned, ttlMs / 1000);
      const grantedMs = cluster.clock.now();
      const connection = {};
      flood(cluster, follower, connection);
      await cluster.pass(ttlMs / 3);
      const { renew, responses, errors } = cluster.keepAlive(follower, renewed, connection);
      cluster.every(ttlMs / 3, renew);
      let putMs = Infinity;
      const sentMs = cluster.clock.now();
      cluster.put(follower, 'quiet', Buffer.from('value')).then(
        () => (putMs = cluster.clock.now() - sentMs),
        (error: unknown) => errors.push(String(error)),
      );

      await cluster.until(
        () => !cluster.hasLease(follower, abandoned) || cluster.clock.now() > grantedMs + 3 * ttlMs,
      );
      const lifeMs = cluster.clock.now() - grantedMs;
      await cluster.pass(competes ? ttlMs : 500);
      expect(errors).to.deep.equal([]);
      for (const id of cluster.ids) expect(cluster.hasLease(id, renewed), `replica ${id}`).to.equal(true);
      expect(responses).to.have.length.at.least(2);
      const commitMs = Math.max(putMs, ...responses.map(({ waitMs }) => waitMs));
      // Renewals then queue behind each other. A client gives its lease up only after a TTL without any response.
      const arrivalsMs = responses.map(({ waitMs }, count) => (count * ttlMs) / 3 + waitMs);
      const silencesMs = arrivalsMs.map((atMs, count) => atMs - (arrivalsMs[count - 1] ?? 0));
      if (competes) expect(Math.max(putMs, ...silencesMs), 'the time without a response').to.be.below(ttlMs);
      else expect(commitMs, 'a renewal, or the put of another client').to.be.below(ttlMs / 2);
      // A probe, the query for renewals and the expiry each wait for the writes in transit.
      expect(lifeMs, 'the lease without renewals').to.be.within(
        ttlMs - 100,
        ttlMs + expiryDelayMs + 3 * commitMs,
      );
      expect(cluster.completedRequests).to.be.above(10);
    });
  }

  it('expire soon while proposers of paxos compete with puts of 1.5 MB', async () => {
    const cluster = await FloodedCluster.of('paxos', 2, linkBytesPerSecond);
    await cluster.grant(abandoned, ttlMs / 1000);
    for (const id of cluster.ids) cluster.floodWithPuts(id, {}, 8, 1_500_000);
    await cluster.until(() => !cluster.hasLease(cluster.proposer, abandoned), ttlMs + 3000);
    expect(cluster.completedRequests).to.be.above(20);
  });
});
