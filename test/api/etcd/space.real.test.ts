import { expect } from 'chai';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { temporaryDirectory, type TemporaryDirectory } from '../../system/processes/temporary-directory.js';
import { EtcdClient, put, range, remove } from './etcd-client.js';

const quotaBytes = 16 * 2 ** 20;
const value = 'x'.repeat(100_000);

describe('the space that a replica reports', () => {
  let directory: TemporaryDirectory;
  let cluster: LocalCluster;
  let client: EtcdClient;

  async function metrics() {
    const text = await (await fetch(`http://${cluster.endpoints[0]}/metrics`)).text();
    return (name: string) => Number(new RegExp(`^${name} (.*)$`, 'm').exec(text)?.[1]);
  }

  async function fill(keyOf: (number: number) => string) {
    for (let number = 0; number < 200; number += 1) {
      const error = await client.put(put(keyOf(number), value)).then(() => '', String);
      if (error !== '') return expect(error).to.include('database space exceeded');
    }
    return expect.fail('the quota has rejected no write');
  }

  beforeEach(async () => {
    directory = await temporaryDirectory();
    cluster = await startLocalCluster(1, {
      quotaBytes,
      keepHistory: true,
      stateMemoryBytes: 2 ** 20,
      dataDirectory: directory.path,
    });
    client = new EtcdClient(cluster.endpoints[0]!);
    const hasQuota = async () => (await client.status({})).dbSizeQuota === BigInt(quotaBytes) || undefined;
    await until('the quota is set', hangLimitMs, hasQuota);
  });
  afterEach(async () => {
    client.close();
    await cluster.close();
    await directory.remove();
  });

  it('reaches the quota when the history fills it', async () => {
    await fill(() => 'key');
    const [metric, { dbSize, dbSizeInUse }] = [await metrics(), await client.status({})];
    const sizes = [
      metric('synod_quota_used_bytes'),
      metric('etcd_mvcc_db_total_size_in_bytes'),
      metric('etcd_mvcc_db_total_size_in_use_in_bytes'),
      Number(dbSize),
      Number(dbSizeInUse),
    ];
    for (const bytes of sizes) expect(bytes / quotaBytes).to.be.within(0.98, 1.02);
  });

  it('is freed by a deletion, a compaction at its revision and a defragmentation', async () => {
    await fill((number) => `key ${number}`);
    await client.defragment({});
    const { revision } = (await client.deleteRange(remove('key', 'kez'))).header!;
    await client.compact({ revision, physical: true });
    const compacted = await client.status({});
    expect(Number(compacted.dbSize) / quotaBytes).to.be.within(0.9, 1);
    await client.defragment({});
    const defragmented = await client.status({});
    const sizes = [compacted.dbSizeInUse, defragmented.dbSize, (await metrics())('synod_snapshot_bytes')];
    for (const bytes of sizes) expect(Number(bytes)).to.be.below(value.length);
    expect((await client.range(range('key', 'kez', { revision }))).header!.revision).to.equal(revision);
  });

  it('comes with the times of the commits to the state file', async () => {
    const commits = async () => (await metrics())('etcd_disk_backend_commit_duration_seconds_count');
    await client.put(put('small', ''));
    expect(await commits()).to.equal(0);
    const hasCommitted = async () => {
      await client.put(put('key', value));
      return (await commits()) > 0 || undefined;
    };
    await until('a commit is measured', hangLimitMs, hasCommitted);
  });
});
