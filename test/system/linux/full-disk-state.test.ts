import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { EtcdClient, put } from '../../api/etcd/etcd-client.js';
import { readClusterFixture } from '../../external/compatibility/cluster-fixture.js';
import { expectContents, valueFor } from '../../external/compatibility/contents.js';
import { current } from '../../external/compatibility/software.js';
import { stoppedFile } from '../../external/compatibility/stopped-file.js';
import { laggingCluster } from '../processes/lagging-cluster.js';
import { inTurn } from '../../support/in-turn.js';
import { smallDisk } from './small-disk.js';

/** Runs in its own mount namespace. */
describe('a replica whose disk fills', () => {
  const transfers = [
    { name: 'a backlog', failure: 'snapshot-uses-reserve', success: 'backlog-applied' },
    { name: 'a snapshot', failure: 'snapshot-transfer-failed', success: 'snapshot-installed' },
  ];
  for (const { name, failure, success } of inTurn(transfers)) {
    it(`during the transfer of ${name} catches up when there is space again`, async () => {
      const cluster = await laggingCluster();
      const disk = smallDisk(join(cluster.path, '3'));
      try {
        await cluster.leaveBehind();
        if (name === 'a snapshot') await cluster.dropBacklogs();
        disk.fill(8 * 2 ** 20);
        await cluster.launch(3);
        await cluster.untilLogged(3, failure);
        expect(cluster.logOf(3)).to.match(/full|space/);
        await cluster.write(5);
        disk.free();
        await cluster.untilLogged(3, success);
        await cluster.untilServing(3);
        await cluster.expectEveryWrite();
      } finally {
        disk.unmount();
        await cluster.close();
      }
    });
  }

  for (const [name, format] of inTurn([
    ['the conversion of its state file', 'release-2d765efa'],
    ['a deferred deletion', 'release-960a6d5d'],
  ] as const)) {
    it(`during ${name} loses nothing, and completes it after a restart`, async () => {
      const path = mkdtempSync(join(tmpdir(), 'synod-tmpfs-'));
      const disk = smallDisk(join(path, '1'));
      const { cluster, contents } = await readClusterFixture(format, 'omnipaxos', path);
      const isComplete = async () => {
        const { converted, keyCount, deletions } = await stoppedFile(cluster.dataOf(1));
        return converted === keyCount && deletions === 0;
      };
      try {
        await cluster.start(current, cluster.ids, '--state-memory-bytes', '16KiB');
        await cluster.finishUpgrade();
        disk.fill(0);
        const client = new EtcdClient(cluster.endpointOf(2));
        let count = 0;
        await cluster.until('a commit does not fit', async () => {
          const key = `while full/${(count += 1)}`;
          await client.put(put(key, (contents.values[key] = valueFor(key, 200_000))));
          return cluster.processOf(1).stderr.includes('snapshot-uses-reserve');
        });
        client.close();
        await cluster.stop('SIGKILL');
        expect(await isComplete()).to.equal(false);
        disk.free();
        for (let round = 0; round < 10 && !(await isComplete()); round += 1) {
          await cluster.start(current, cluster.ids, '--state-memory-bytes', '32MiB');
          await expectContents(cluster, current, contents);
          await cluster.stop('SIGKILL');
        }
        expect(await isComplete()).to.equal(true);
      } finally {
        await cluster.stop('SIGKILL');
        disk.unmount();
        rmSync(path, { recursive: true });
      }
    });
  }
});
