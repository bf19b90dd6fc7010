import { expect } from 'chai';
import { MaintenanceService } from '../../../gen/etcdserverpb/rpc.js';
import { storeMethods } from '../../../src/api/store-methods.js';
import { MethodTable } from '../../../src/api/table.js';
import { EtcdDatabase } from '../../../src/etcd-data/database.js';
import { statusOf } from '../../../src/etcd-data/status.js';
import { LogError } from '../../../src/replicated-log/errors.js';
import { metadataOf } from '../../../src/rpc/metadata.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { rejection } from '../../support/rejection.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { evenDisks } from './writers.js';

for (const engine of ['omnipaxos', 'paxos'] as const)
  describe(`etcd's Snapshot call at a replica of ${engine} that is cut off (seed ${seed})`, () => {
    let cluster: SimulatedCluster;

    async function receive(): Promise<Buffer> {
      const schemes = { clients: 'http', peers: 'http' } as const;
      const etcd = { clock: cluster.clock, random: seededRandom(seed), schemes };
      const { methods } = storeMethods({ replica: cluster.replica(1), access: undefined, etcd });
      const { path, responseDeserialize } = MaintenanceService.snapshot;
      const method = [...new MethodTable(methods, undefined).methods].find((one) => one.path === path);
      if (method?.kind !== 'response-stream') throw new Error('Snapshot is missing');
      const context = { metadata: metadataOf({}), connection: {}, signal: new Cancellation() };
      const parts: Buffer[] = [];
      for await (const bytes of method.handle(Buffer.alloc(0), context))
        parts.push(responseDeserialize(Buffer.from(bytes)).blob);
      return Buffer.concat(parts);
    }

    async function keysIn(file: Buffer): Promise<number> {
      const read = (offset: number, length: number) =>
        Promise.resolve(file.subarray(offset, offset + length));
      return (await statusOf(await EtcdDatabase.open({ bytes: file.length, read }))).totalKey;
    }

    beforeEach(async () => {
      cluster = await SimulatedCluster.start({ engine, seed, ...evenDisks });
      const clerk = cluster.clerk();
      await cluster.run(clerk.put('known', 'value'));
      await cluster.until(() => cluster.isConverged);
      cluster.isolate(1);
      await cluster.run(clerk.put('missed', 'value'));
    });

    it('sends the local state after 3 s, while a backup of Synod still fails', async () => {
      const startMs = cluster.clock.now();
      const file = await cluster.run(receive());
      expect(Math.round(cluster.clock.now() - startMs)).to.be.within(3000, 3200);
      expect(await keysIn(file)).to.equal(1);
      const signal = new Cancellation();
      cluster.clock.timer(10_000, () => signal.abort());
      const replica = cluster.replica(1);
      const backups = [
        replica.stateToSave(signal),
        replica.save(signal, undefined)[Symbol.asyncIterator]().next(),
      ];
      await cluster.run(Promise.all(backups.map((backup) => rejection<LogError>(backup, LogError))));
    });

    it('includes every acknowledged write if the majority returns meanwhile', async () => {
      cluster.clock.timer(500, () => cluster.heal());
      expect(await keysIn(await cluster.run(receive()))).to.equal(2);
    });
  });
