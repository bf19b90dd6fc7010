import { expect } from 'chai';
import { scenario, timeoutMs } from '../report.js';
import { PaxosCluster } from './cluster.js';

const suite = 'paxos';

/** Every peer proposes its own value for each slot, with up to `window` undecided slots. */
async function manyInstances(cluster: PaxosCluster, slotCount: number, window: number): Promise<void> {
  for (const index of cluster.indices) cluster.propose(index, 0, '0');
  for (let slot = 1; slot < slotCount; slot += 1) {
    if (slot >= window) await cluster.waitForAll(slot - window);
    for (const index of cluster.indices) cluster.propose(index, slot, String(slot * 10 + index));
  }
  for (let slot = 1; slot < slotCount; slot += 1) {
    await cluster.waitForAll(slot);
    const values = cluster.indices.map((index) => String(slot * 10 + index));
    expect(cluster.decidedValue(0, slot)).to.be.oneOf(values);
  }
}

describe('paxos', () => {
  scenario(suite, "RPC counts aren't too high", timeoutMs, ({ random, observe }) =>
    PaxosCluster.with({ peerCount: 3, random }, async (cluster) => {
      observe(cluster);
      const instanceCount = 5;
      let slot = 0;
      for (; slot < instanceCount; slot += 1) {
        cluster.propose(0, slot, 'x');
        await cluster.waitForAll(slot);
      }
      await cluster.expectSilence();
      const serialCount = cluster.rpcCount;
      // Prepare, Accept and Decide to two other peers each: the local acceptor is called in process.
      expect(serialCount).to.equal(instanceCount * 2 * 3);
      expect(serialCount).to.be.at.most(45);

      for (; slot < 2 * instanceCount; slot += 1) {
        for (const index of cluster.indices) cluster.propose(index, slot, String(slot * 10 + index));
        await cluster.waitForAll(slot);
      }
      await cluster.expectSilence();
      const contendedCount = cluster.rpcCount - serialCount;
      console.log(`  ${serialCount} RPCs alone, ${contendedCount} in contention`);
      expect(contendedCount).to.be.at.most(135);
    }),
  );

  scenario(suite, 'Many instances', timeoutMs, ({ random, observe }) =>
    PaxosCluster.with({ peerCount: 3, random }, (cluster) => manyInstances(observe(cluster), 50, 5)),
  );

  scenario(suite, 'Minority proposal ignored', timeoutMs, ({ random, observe }) =>
    PaxosCluster.with({ peerCount: 5, made: [1, 2, 3], random }, async (cluster) => {
      observe(cluster);
      cluster.propose(1, 1, '111');
      await cluster.waitForMajority(1);
      await cluster.make(0);
      cluster.propose(0, 1, '222');
      await cluster.waitForDecided(1, 4);
      for (const index of [0, 1, 2, 3]) expect(cluster.decidedValue(index, 1)).to.equal('111');
    }),
  );

  scenario(suite, 'Many instances, unreliable RPC', timeoutMs, ({ random, observe }) =>
    PaxosCluster.with({ peerCount: 3, random }, (cluster) => {
      cluster.faults.setAllUnreliable(true);
      return manyInstances(observe(cluster), 50, 3);
    }),
  );
});
