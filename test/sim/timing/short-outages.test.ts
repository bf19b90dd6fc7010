import { expect } from 'chai';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { evenDisks } from './writers.js';

async function cutAllLinks(cluster: SimulatedCluster, durationMs: number): Promise<void> {
  for (const id of cluster.ids) cluster.isolate(id);
  await cluster.pass(durationMs);
}

/** test/sim/healed-network.test.ts has the long outages. */
const outages: Readonly<Record<string, (cluster: SimulatedCluster) => Promise<void>>> = {
  '1 s without any link': (cluster) => cutAllLinks(cluster, 1000),
  '3 s without any link': (cluster) => cutAllLinks(cluster, 3000),
  '8 s without any link': (cluster) => cutAllLinks(cluster, 8000),
  'all links were down for 200 ms of each 400 ms': async (cluster) => {
    for (let round = 0; round < 25; round += 1) {
      cluster.heal();
      await cluster.pass(200);
      await cutAllLinks(cluster, 200);
    }
  },
  'a replica restarted without links for 8 s': async (cluster) => {
    cluster.isolate(2);
    cluster.crash(2, 'kill');
    cluster.boot(2);
    await cluster.pass(8000);
  },
};

for (const engine of ['paxos', 'omnipaxos'] as const) {
  describe(`A cluster of ${engine} answers within 1 s, and all replicas are back within 2 s (seed ${seed})`, () => {
    for (const [name, disturb] of Object.entries(outages)) {
      it(`after ${name}`, async () => {
        const cluster = await SimulatedCluster.start({ engine, seed, ...evenDisks });
        const clerk = cluster.clerk();
        await cluster.run(clerk.put('key', 'before'));
        await disturb(cluster);
        cluster.heal();
        const healedMs = cluster.clock.now();
        await cluster.run(clerk.put('key', 'after'));
        expect(cluster.clock.now() - healedMs).to.be.below(1000);
        await cluster.until(() => cluster.isConverged);
        expect(cluster.clock.now() - healedMs).to.be.below(2000);
      });
    }
  });
}
