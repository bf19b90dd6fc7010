import { setTimeout } from 'node:timers/promises';
import { expect } from 'chai';
import { WriteAheadLog } from '../../../src/storage/wal/write-ahead-log.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

for (const engine of ['paxos', 'omnipaxos'] as const) {
  describe(`a restarted replica of ${engine}`, () => {
    const recover = WriteAheadLog.recover.bind(WriteAheadLog);
    afterEach(() => (WriteAheadLog.recover = recover));

    it('releases the memory of its recovered log once that is truncated', async () => {
      const cluster = await SimulatedCluster.start({ engine });
      const clerk = cluster.clerk();
      const write = async (count: number) => {
        for (let number = 0; number < count; number += 1)
          await cluster.run(clerk.put('key', 'x'.repeat(3000)));
      };
      await write(8);
      const values: WeakRef<ArrayBufferLike>[] = [];
      WriteAheadLog.recover = async (options) => {
        const result = await recover(options);
        for (const { payload } of result.recovered.records)
          if (payload.length > 3000) values.push(new WeakRef(payload.buffer));
        return result;
      };
      // This monitor would keep the commands.
      Object.assign(cluster.cluster.periods[0]!.applyOrder, { observe: () => undefined });
      cluster.crash(2);
      cluster.boot(2);
      await cluster.until(() => cluster.isConverged);
      await write(60);
      await cluster.pass(3000);
      await setTimeout(1);
      gc!();
      expect(values.length).to.be.above(3);
      expect(values.filter((value) => value.deref() !== undefined)).to.have.lengthOf(0);
    });
  });
}
