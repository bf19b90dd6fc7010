import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { Clerk } from '../../../src/index.js';
import { put, puts, range, txn } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { flaggedCluster, type FlaggedCluster } from './flagged-cluster.js';

const keys = Array.from({ length: 384 }, (_, index) => `key/${String(index).padStart(7, '0')}`);
const value = 'v'.repeat(900_000);

describe('short requests that change much, at a replica with a heap of 256 MiB', () => {
  let cluster: FlaggedCluster;
  let peakKibibytes = 0;
  let sampler: NodeJS.Timeout;
  const client = () => cluster.client(1);

  function sample() {
    const status = readFileSync(`/proc/${cluster.pidOf(1)}/status`, 'utf8');
    peakKibibytes = Math.max(peakKibibytes, Number(/RssAnon:\s+(\d+)/.exec(status)?.[1] ?? 0));
  }

  before(async () => {
    cluster = await flaggedCluster([], { NODE_OPTIONS: '--max-old-space-size=256' }, 1);
    await cluster.start();
    sampler = setInterval(sample, 100);
  });
  after(async () => {
    clearInterval(sampler);
    await cluster.close();
  });

  it('attach 384 values of 900 kB to a lease, and append to them', async () => {
    for (const key of keys) await client().put(put(key, value));
    await client().leaseGrant({ ID: 1n, TTL: 3600n });
    const attachments = keys.map((key) => puts(key, '', { ignoreValue: true, lease: 1n }));
    await Promise.all(
      [0, 128, 256].map((first) => client().txn(txn([], attachments.slice(first, first + 128)))),
    );
    expect((await client().leaseTimeToLive({ ID: 1n, keys: true })).keys).to.have.lengthOf(384);
    const clerk = new Clerk({ endpoints: cluster.addresses, timeoutMs: hangLimitMs });
    await Promise.all(keys.map((key) => clerk.append(key, '!'))).finally(() => clerk.close());
    await until('the replica has committed', hangLimitMs, () =>
      client()
        .defragment({})
        .catch(() => undefined),
    );
    clearInterval(sampler);
    expect(peakKibibytes).to.be.within(1, 512 * 1024 - 1);

    await cluster.kill();
    await cluster.start();
    expect((await client().range(range('key/', 'key0', { countOnly: true }))).count).to.equal(384n);
    const { kvs } = await client().range(range('key/0000383'));
    expect(String(kvs[0]?.value) === `${value}!`).to.equal(true);
  });
});
