import { expect } from 'chai';
import { EtcdClient, put, range, remove } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { flaggedCluster, type FlaggedCluster } from './flagged-cluster.js';

const keyCount = 110;
const numbers = (length: number) => Array.from({ length }, (_, index) => index);
const keyOf = (index: number) => String(1000 + index).padStart(1_400_000, 'k');

// The tests in replica/state-file count what long keys and large leases cost. This one has more bytes of keys than heap.
describe('a replica with a heap of 128 MiB', () => {
  let cluster: FlaggedCluster;
  const client = () => cluster.client(1);
  const count = async () => Number((await client().range(range('k', 'l', { countOnly: true }))).count);

  before(async () => {
    cluster = await flaggedCluster([], { NODE_OPTIONS: '--max-old-space-size=128' }, 1);
    await cluster.start();
  });
  after(() => cluster.close());

  it('counts, lists and deletes 150 MB of keys that differ in their last bytes', async () => {
    await client().leaseGrant({ ID: 1n, TTL: 3600n });
    for (const index of numbers(keyCount)) await client().put(put(keyOf(index), '', { lease: 1n }));
    await cluster.kill();
    await cluster.start();

    expect(await count()).to.equal(keyCount);
    const lists = numbers(10).map(async (index) => {
      const { kvs } = await client().range(range(keyOf(keyCount - 1 - index), 'l', { limit: 1n }));
      return kvs.length;
    });
    expect(new Set(await Promise.all(lists))).to.deep.equal(new Set([1]));
    expect((await client().deleteRange(remove('k', 'l'))).deleted).to.equal(BigInt(keyCount));
    // This takes about a minute of CPU time, which exceeds the usual deadline.
    const patient = new EtcdClient(cluster.addresses.join(), {}, 5 * hangLimitMs);
    await patient.defragment({}).finally(() => patient.close());
    expect(await count()).to.equal(0);
  });
});
