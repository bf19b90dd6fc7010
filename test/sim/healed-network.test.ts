import { expect } from 'chai';
import { SimulatedCluster } from '../support/simulated-cluster.js';

const outageMs = 45_000;

for (const engine of ['paxos', 'omnipaxos'] as const) {
  describe(`A simulated cluster of ${engine} whose network heals`, () => {
    /** Cuts the links for 45 s. Returns the times until a write is answered and until all replicas have applied it. */
    const recovery = async (cut: (cluster: SimulatedCluster) => void): Promise<readonly [number, number]> => {
      const cluster = await SimulatedCluster.start({ engine });
      const clerk = cluster.clerk();
      await cluster.run(clerk.put('key', 'before'));
      cut(cluster);
      await cluster.pass(outageMs);
      cluster.heal();
      const healedMs = cluster.clock.now();
      await cluster.run(clerk.put('key', 'after'));
      const answeredMs = cluster.clock.now() - healedMs;
      await cluster.until(() => cluster.isConverged);
      return [answeredMs, cluster.clock.now() - healedMs];
    };

    it('answers within 1 s after 45 s without any link, and all replicas are back within 2 s', async () => {
      const [answeredMs, convergedMs] = await recovery((cluster) => {
        for (const id of cluster.ids) cluster.isolate(id);
      });
      expect(answeredMs).to.be.below(1000);
      expect(convergedMs).to.be.below(2000);
    });

    it('takes back a replica within 2 s that was cut off for 45 s', async () => {
      const [, convergedMs] = await recovery((cluster) => cluster.isolate(cluster.proposer));
      expect(convergedMs).to.be.below(2000);
    });
  });
}

describe('a fault that loses all messages of a stream', () => {
  it('stops omnipaxos until it ends', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos' });
    const heal = cluster.simulation.network.injectMessageFault('exchange', { isLost: true, extraDelayMs: 0 });
    await cluster.until(() => !cluster.cluster.isUp, 5000);
    heal();
    await cluster.run(cluster.clerk().put('key', 'value'));
  });
});
