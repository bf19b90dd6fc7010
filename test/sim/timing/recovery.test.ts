import { expect } from 'chai';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

const keyCount = 20;

const start = (engine: EngineName): Promise<SimulatedCluster> =>
  SimulatedCluster.start({
    engine,
    seed,
    diskLatency: { syncLimitMs: 10, slowFraction: 0, slowSyncLimitMs: 10 },
  });

/** Writes one value after the other, and calls `afterEach` in between. */
async function write(cluster: SimulatedCluster, count: number, afterEach?: () => void): Promise<void> {
  const clerk = cluster.clerk();
  for (let put = 0; put < count; put += 1) {
    await cluster.run(clerk.put(`key-${put % keyCount}`, `${put}`.padStart(200, '.')));
    afterEach?.();
  }
}

async function durationMs(cluster: SimulatedCluster, work: () => Promise<unknown>): Promise<number> {
  const beganMs = cluster.clock.now();
  await work();
  return cluster.clock.now() - beganMs;
}

for (const engine of ['omnipaxos', 'paxos'] as const) {
  describe(`The recovery of a simulated cluster of ${engine} (seed ${seed})`, () => {
    for (const returning of [
      [1, 2, 3],
      [2, 3],
    ]) {
      it(`completes a write within 1 s after a power cut, when ${returning.length} of 3 replicas return`, async () => {
        const cluster = await start(engine);
        const clerk = cluster.clerk();
        await write(cluster, keyCount);
        await cluster.run(clerk.put('key', 'before'));
        for (const id of cluster.ids) cluster.crash(id);
        cluster.boot(...returning);
        expect(await durationMs(cluster, () => cluster.run(clerk.append('key', ' after')))).to.be.below(1000);
        expect(await cluster.run(clerk.get('key'))).to.equal('before after');
      });
    }

    it('bounds the logs during an absence, and the replica catches up by a snapshot within 1 s', async () => {
      const cluster = await start(engine);
      cluster.crash(3);
      const held: number[] = [];
      await write(cluster, 300, () => {
        held.push(...[1, 2].map((id) => cluster.replica(id).engine.log.status().held));
      });
      // The limit is 64 slots. A truncation waits for a snapshot, a checkpoint and the next check of the compactor.
      expect(Math.max(...held), 'slots in a log').to.be.at.most(2 * 64);
      cluster.boot(3);
      expect(await durationMs(cluster, () => cluster.until(() => cluster.isConverged))).to.be.below(1000);
      expect(cluster.simulation.counters.of('snapshot-installed'), 'installed snapshots').to.be.above(0);
    });
  });
}
