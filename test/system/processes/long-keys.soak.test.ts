import { expect } from 'chai';
import { EtcdClient, puts, range, remove, txn } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { flaggedCluster, type FlaggedCluster } from './flagged-cluster.js';

const numbers = (length: number) => Array.from({ length }, (_, index) => index);
const majority = [1, 2];

describe('long keys and large leases, at replicas with a heap of 256 MiB', function () {
  this.timeout(10 * hangLimitMs);
  let cluster: FlaggedCluster;
  /** A defragmentation after the deletion takes each replica about a minute of CPU time, which exceeds the usual deadline. */
  let patient: EtcdClient | undefined;
  const client = () => patient ?? cluster.client(1);
  const count = async () => Number((await client().range(range('k', 'l', { countOnly: true }))).count);

  async function fill(keyCount: number, keysPerWrite: number, keyOf: (index: number) => string) {
    await client().leaseGrant({ ID: 1n, TTL: 3600n });
    for (let first = 0; first < keyCount; first += keysPerWrite) {
      const operations = numbers(keysPerWrite).map((offset) =>
        puts(keyOf(first + offset), '', { lease: 1n }),
      );
      await client().txn(txn([], operations));
    }
    await cluster.kill(majority);
    await cluster.start(majority);
    patient = new EtcdClient(cluster.addresses[0]!, {}, 5 * hangLimitMs);
  }

  beforeEach(async () => {
    cluster = await flaggedCluster(['--max-txn-ops', '2000'], { NODE_OPTIONS: '--max-old-space-size=256' });
    await cluster.start();
    await cluster.kill([3]);
  });
  afterEach(async () => {
    patient?.close();
    patient = undefined;
    await cluster.close();
  });

  for (const [name, keyCount, keysPerWrite, keyOf] of [
    ['differ in their last bytes', 220, 1, (index: number) => String(1000 + index).padStart(1_400_000, 'k')],
    ['repeat one character', 22_000, 50, (index: number) => 'k'.repeat(2000 + index)],
  ] as const) {
    it(`counts, lists and deletes 300 MB of keys that ${name}`, async () => {
      await fill(keyCount, keysPerWrite, keyOf);
      expect(await count()).to.equal(keyCount);
      const lists = numbers(20).map(async (index) => {
        const { kvs } = await client().range(range(keyOf(keyCount - 1 - index), 'l', { limit: 1n }));
        return kvs.length;
      });
      expect(new Set(await Promise.all(lists))).to.deep.equal(new Set([1]));
      expect((await client().deleteRange(remove('k', 'l'))).deleted).to.equal(BigInt(keyCount));
      await client().defragment({});
      expect(await count()).to.equal(0);
    });
  }

  it('lists the million keys of a lease for several clients at once', async () => {
    await fill(1_000_000, 2000, (index) => `key/${index}`);
    const lists = numbers(6).map(
      async () => (await client().leaseTimeToLive({ ID: 1n, keys: true })).keys.length,
    );
    expect(new Set(await Promise.all(lists))).to.deep.equal(new Set([1_000_000]));
  });
});
