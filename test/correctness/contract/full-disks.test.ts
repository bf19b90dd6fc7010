import { expect } from 'chai';
import { ClerkError } from '../../../src/client/errors.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

for (const engine of ['paxos', 'omnipaxos'] as const) {
  describe(`a cluster of ${engine} on full disks`, () => {
    for (const copiesOnWrite of [false, true]) {
      it(`serves reads after two leaders in turn have filled their disks${copiesOnWrite ? ', which copy on write' : ''}`, async () => {
        const cluster = await SimulatedCluster.start({ engine });
        const clerk = cluster.clerk();
        await cluster.run(clerk.put('key', 'value'));
        const isFull = (id: number) => cluster.replica(id).status().storage?.hasSpace === false;
        // A deposed leader on a full disk cannot promise the next ballot, so its phase is still that of a leader.
        const proposes = (id: number) =>
          engine === 'paxos' || cluster.replica(id).engine.leader?.phase === 'leading';
        for (let round = 0; round < 2; round += 1) {
          const id = cluster.ids.find((each) => proposes(each) && !isFull(each)) ?? 0;
          const { disk } = cluster.machine(id);
          disk.copiesOnWrite = copiesOnWrite;
          disk.capacityBytes = disk.usedBytes;
          for (let number = 0; number < 100 && !isFull(id); number += 1) {
            const put = clerk.put('other', 'x'.repeat(4000), { timeoutMs: 2000 });
            await cluster.run(put.catch((error: unknown) => expect(error).to.be.instanceOf(ClerkError)));
          }
          await cluster.pass(3000);
        }
        expect(cluster.ids.filter(isFull)).to.have.length(2);
        expect(await cluster.run(cluster.clerk().get('key', { timeoutMs: 3000 }))).to.equal('value');
      });
    }
  });
}
