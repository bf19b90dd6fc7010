import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { Clerk } from '../../../src/index.js';
import { EtcdClient, put, puts, range, txn } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { flaggedCluster, ids, type FlaggedCluster } from './flagged-cluster.js';

const numbers = (length: number) => Array.from({ length }, (_, index) => index);
const keyOf = (index: number) => `key/${String(index).padStart(7, '0')}`;

describe('short requests that change much, at replicas with a heap of 256 MiB', function () {
  this.timeout(5 * hangLimitMs);
  let cluster: FlaggedCluster;
  let peakKibibytes: number;
  let sampler: NodeJS.Timeout;
  const client = () => cluster.client(1);
  const countAt = async (id: number) =>
    Number((await cluster.client(id).range(range('key/', 'key0', { countOnly: true }))).count);

  function sample() {
    for (const id of ids) {
      const status = readFileSync(`/proc/${cluster.pidOf(id)}/status`, 'utf8');
      peakKibibytes = Math.max(peakKibibytes, Number(/RssAnon:\s+(\d+)/.exec(status)?.[1] ?? 0));
    }
  }

  async function fill(count: number, leaseOf: (index: number) => number) {
    for (let first = 0; first < count; first += 2000) {
      const indexes = numbers(2000).map((offset) => first + offset);
      await client().txn(
        txn(
          [],
          indexes.map((index) => puts(keyOf(index), 'v', { lease: BigInt(leaseOf(index)) })),
        ),
      );
    }
  }

  async function expectAfterRestart(count: number) {
    for (const id of ids)
      await until(`replica ${id} has committed`, hangLimitMs, () =>
        cluster
          .client(id)
          .defragment({})
          .catch(() => undefined),
      );
    clearInterval(sampler);
    expect(peakKibibytes).to.be.below(512 * 1024);
    await cluster.kill();
    await cluster.start();
    for (const id of ids) expect(await countAt(id)).to.equal(count);
  }

  beforeEach(async () => {
    cluster = await flaggedCluster(['--max-txn-ops', '2000'], { NODE_OPTIONS: '--max-old-space-size=256' });
    await cluster.start();
    peakKibibytes = 0;
    sampler = setInterval(sample, 100);
  });
  afterEach(async () => {
    clearInterval(sampler);
    await cluster.close();
  });

  it('attach 384 values of 900 kB to a lease, and append to them', async () => {
    const value = 'v'.repeat(900_000);
    const keys = numbers(384).map(keyOf);
    for (const key of keys) await client().put(put(key, value));
    await client().leaseGrant({ ID: 1n, TTL: 3600n });
    const attachments = keys.map((key) => puts(key, '', { ignoreValue: true, lease: 1n }));
    await Promise.all(
      [0, 128, 256].map((first) => client().txn(txn([], attachments.slice(first, first + 128)))),
    );
    expect((await client().leaseTimeToLive({ ID: 1n, keys: true })).keys).to.have.lengthOf(384);
    const clerk = new Clerk({ endpoints: cluster.addresses, timeoutMs: hangLimitMs });
    await Promise.all(keys.map((key) => clerk.append(key, '!'))).finally(() => clerk.close());
    await expectAfterRestart(384);
    expect(String((await client().range(range(keyOf(383)))).kvs[0]!.value) === `${value}!`).to.equal(true);
  });

  it('end 400 leases of 2,000 keys together', async () => {
    const leases = numbers(400).map((index) => BigInt(1 + index));
    for (const ID of leases) await client().leaseGrant({ ID, TTL: 3600n });
    await fill(800_000, (index) => 1 + (index % 400));
    // The last response follows the deletion of all keys.
    const patient = new EtcdClient(cluster.addresses[0]!, {}, 3 * hangLimitMs);
    await Promise.all(leases.map((ID) => patient.leaseRevoke({ ID }))).finally(() => patient.close());
    await expectAfterRestart(0);
  });
});
