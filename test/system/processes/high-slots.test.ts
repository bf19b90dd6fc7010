import { expect } from 'chai';
import { join } from 'node:path';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { put, range } from '../../api/etcd/etcd-client.js';
import { runCommandLine } from '../../cli/fake-terminal.js';
import { saveOldState } from '../../support/old-state.js';
import { flaggedCluster, ids } from './flagged-cluster.js';

describe('a cluster that passes slot 2^36', () => {
  for (const engine of ['omnipaxos', 'paxos'])
    it(`rebuilds a replica: ${engine}`, async () => {
      const cluster = await flaggedCluster([]);
      try {
        const file = join(cluster.path, 'old');
        await saveOldState(file, 2 ** 36 - 10);
        const peers = ids.map((id) => `${id}=${peerAddressOf(cluster.addresses[id - 1]!)}`).join();
        for (const id of ids) {
          const line = `snapshot restore ${file} --data-dir ${cluster.path}/${id} --id ${id} --peers ${peers} --engine ${engine}`;
          const { exitCode, stderr } = await runCommandLine(line.split(' '));
          expect(exitCode, stderr).to.equal(0);
        }
        await cluster.start();
        for (let index = 0; index < 20; index += 1) await cluster.client(3).put(put(`key/${index}`, 'v'));
        await cluster.kill([3]);
        await cluster.start([3], ['--rebuild']);
        expect((await cluster.client(3).range(range('key/', 'key0'))).count).to.equal(20n);
      } finally {
        await cluster.close();
      }
    });
});
