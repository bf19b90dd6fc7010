import { expect } from 'chai';
import { SimulatedCluster } from '../support/simulated-cluster.js';

describe('values that are longer than a segment', () => {
  for (const engine of ['paxos', 'omnipaxos'] as const) {
    it(`are appended once in ${engine}, whenever the power of all replicas fails`, async () => {
      const cluster = await SimulatedCluster.start({ engine, segmentBytes: 4096 });
      const clerk = cluster.clerk();
      const values = Array.from({ length: 15 }, (_, index) => `${index},`.repeat(4000));
      for (const [index, value] of values.entries()) {
        const appended = clerk.append(`key ${index}`, value);
        await cluster.pass(index ** 2);
        for (const id of cluster.ids) cluster.crash(id, 'power');
        cluster.boot(...cluster.ids);
        await cluster.run(appended);
        expect((await cluster.run(clerk.get(`key ${index}`))) === value, `value ${index}`).to.equal(true);
      }
      for (const [index, value] of values.entries())
        expect((await cluster.run(clerk.get(`key ${index}`))) === value, `value ${index}`).to.equal(true);
    });
  }
});
