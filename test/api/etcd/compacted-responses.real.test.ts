import { expect } from 'chai';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { EtcdClient, failure, put, puts, reads, removes, txn } from './etcd-client.js';

const value = 'x'.repeat(100_000);

describe('a write whose revision is compacted before its response', () => {
  let directory: TemporaryDirectory;
  let cluster: LocalCluster;
  let client: EtcdClient;

  afterEach(async () => {
    client.close();
    await cluster.close();
    await directory.remove();
  });

  for (const [place, stateMemoryBytes] of Object.entries({ memory: 2 ** 30, 'a state file': 2 ** 20 })) {
    it(`reports what it has read and deleted in ${place}`, async () => {
      directory = await temporaryDirectory();
      cluster = await startLocalCluster(1, { stateMemoryBytes, dataDirectory: directory.path });
      client = new EtcdClient(cluster.endpoints[0]!);
      let revision = 0n;
      for (let number = 0; number < 50; number += 1)
        revision = (await client.put(put(`key ${number}`, value))).header!.revision;
      // The first write occupies the log, so that the next two share a slot.
      const [, { responses }] = await Promise.all([
        client.put(put('first', '')),
        client.txn(txn([], [reads('key 7'), removes('key 1'), puts('key 2', '', { prevKv: true })])),
        failure(client.compact({ revision: revision + 2n, physical: false })),
      ]);
      expect(responses[0]).to.nested.include({ 'response.value.count': 1n });
      expect(responses[1]).to.nested.include({ 'response.value.deleted': 1n });
      expect(responses[2]).to.nested.include({ 'response.value.prevKv.value.length': value.length });
    });
  }
});
