import { expect } from 'chai';
import { join } from 'node:path';
import { Archive } from '../../../src/backup/archive/archive.js';
import { put, puts, remove, txn } from '../../api/etcd/etcd-client.js';
import { flaggedCluster } from '../../system/processes/flagged-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { archivedThrough } from './archived-cluster.js';

const [transactions, keysEach] = [160, 5000];

describe('an archiving replica with a heap of 256 MiB', () => {
  it('archives the deletion of 800,000 keys', async () => {
    const flags = ['--max-txn-ops', `${keysEach}`];
    const cluster = await flaggedCluster(flags, { NODE_OPTIONS: '--max-old-space-size=256' });
    const directory = join(cluster.path, 'backups');
    try {
      await Promise.all([
        cluster.start([1], [...flags, '--backup-dir', directory, '--backup-archive']),
        cluster.start([2, 3]),
      ]);
      await cluster.kill([3]);
      await cluster.untilServing(1);
      await archivedThrough(directory, 1);
      const client = cluster.client(1);
      for (let count = 0; count < transactions; count += 1)
        await client.txn(
          txn(
            [],
            Array.from({ length: keysEach }, (_, index) => puts(`a/${count}/${index}`, '')),
          ),
        );
      await client.deleteRange(remove('a/', 'a0'));
      const revision = Number((await client.put(put('last', ''))).header!.revision);
      await archivedThrough(directory, revision);
      expect(cluster.logOf(1)).not.to.include('archive-gap');
      const { file } = (await (await Archive.open(directory)).find({ revision }))!;
      let deletions = 0;
      await file.readChanges(async (changes) => {
        for await (const { version } of changes) deletions += Number(version === 0);
      });
      expect(deletions).to.equal(transactions * keysEach);
    } finally {
      await cluster.close();
    }
  }).timeout(10 * hangLimitMs);
});
