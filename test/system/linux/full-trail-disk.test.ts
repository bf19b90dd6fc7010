import { expect } from 'chai';
import { join } from 'node:path';
import { put, puts, range, txn } from '../../api/etcd/etcd-client.js';
import { flaggedCluster } from '../processes/flagged-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { expectEachOnce, history } from '../../trail/recorded.js';
import { smallDisk } from './small-disk.js';

/** Runs in its own mount namespace. */
describe('a replica whose trail is on a full disk', () => {
  it('keeps serving and starting, reports the loss, and declares it when there is space again', async () => {
    const cluster = await flaggedCluster([]);
    const directory = join(cluster.path, 'trail');
    const disk = smallDisk(directory, 64);
    const metrics = async () => (await fetch(`http://${cluster.addresses[0]}/metrics`)).text();
    try {
      await Promise.all([cluster.start([1], ['--trail-dir', directory]), cluster.start([2, 3])]);
      await cluster.client(1).put(put('before', ''));
      disk.fill(0);
      await cluster.kill([1]);
      await cluster.start([1], ['--trail-dir', directory]);
      // These keys exceed the queue of 16 MiB.
      const large = Array.from({ length: 100 }, (_, index) => puts(`${index}`.padEnd(2000, 'k'), ''));
      for (let count = 0; count < 120; count += 1) await cluster.client(1).txn(txn([], large));
      await cluster.client(1).put(put('lost', ''));
      expect(await metrics()).to.include('synod_trail_failing 1');
      const at = ['--endpoints', cluster.addresses[0]!];
      expect((await history('lost', ...at)).changes.map(({ by }) => by)).to.deep.equal([null]);

      disk.free();
      await until(
        'the gap is declared',
        hangLimitMs,
        async () => (await metrics()).includes('synod_trail_gaps_total{reason="overflow"} 1') || undefined,
      );
      expect(await metrics()).to.include('synod_trail_failing 0');
      await cluster.client(1).put(put('after', ''));
      for (const key of ['before', 'after'])
        expect((await history(key, ...at)).changes[0]!.by?.address).to.equal('127.0.0.1');
      const { header } = await cluster.client(1).range(range('any'));
      const { trailGaps } = await history('lost', ...at);
      expect(trailGaps?.map(({ toRevision }) => toRevision)).to.deep.equal([Number(header!.revision) - 1]);
      expect(expectEachOnce(directory, Number(header!.revision))).to.deep.equal(['overflow']);
    } finally {
      disk.unmount();
      await cluster.close();
    }
  });
});
