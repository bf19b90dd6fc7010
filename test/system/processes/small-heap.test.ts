import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { limitsFor } from '../../../src/replica/limits.js';
import { failure, put, range, remove } from '../../api/etcd/etcd-client.js';
import { base64, httpClient } from '../../gateway/http-client.js';
import { itWhenExhaustive } from '../../support/exhaustive.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { flaggedCluster, ids, type FlaggedCluster } from './flagged-cluster.js';

const value = 'v'.repeat(100_000);

describe('replicas with their whole state in a heap of 96 MiB', () => {
  let cluster: FlaggedCluster;
  before(async () => {
    // These are the conditions of a replica that cannot have a state file.
    const { quotaBytes } = limitsFor([{ heapBytes: 96 * 2 ** 20, quotaBytes: 0 }]);
    cluster = await flaggedCluster(
      ['--quota-backend-bytes', String(quotaBytes), '--state-memory-bytes', '1GiB'],
      { NODE_OPTIONS: '--max-old-space-size=96' },
    );
    await cluster.start();
  });
  after(() => cluster.close());

  it('send a long event to more JSON watchers than their memory for unread responses holds', async () => {
    const client = httpClient(cluster.addresses[0]!, 'HTTP/2');
    const request = { create_request: { key: base64('watched') } };
    const streams = await Promise.all(Array.from({ length: 20 }, () => client.stream('/v3/watch', request)));
    await Promise.all(streams.map((stream) => stream.next()));
    const events = Promise.all(streams.map((stream) => stream.next()));
    await cluster.client(1).put(put('watched', 'v'.repeat(1_000_000)));
    for (const event of await events) expect(JSON.stringify(event).length).to.be.above(1_000_000);
    for (const stream of streams) stream.close();
    await cluster.client(1).deleteRange(remove('watched'));
  });

  it('do not abort JSON watchers that need several seconds to read a long event', async () => {
    const client = httpClient(cluster.addresses[0]!, 'HTTP/2');
    const open = () => client.open('/v3/watch', { create_request: { key: base64('watched') } });
    const calls = await Promise.all(Array.from({ length: 14 }, open));
    const received = calls.map(async ({ response }) => {
      let bytes = 0;
      for await (const chunk of response as AsyncIterable<Buffer>) {
        bytes += chunk.length;
        if (bytes > 1_000_000 && chunk.includes('\n')) return true;
        // This reads 0.5 MB per second.
        await sleep(chunk.length / 500);
      }
      return false;
    });
    await cluster.client(1).put(put('watched', 'v'.repeat(1_000_000)));
    expect(await Promise.all(received)).not.to.include(false);
    await cluster.client(1).deleteRange(remove('watched'));
  });

  it('keep no copy of a long event for each of many stalled JSON watchers', async () => {
    const peakMiB = () =>
      Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${cluster.pidOf(1)}/status`, 'utf8'))![1]) / 1024;
    const client = httpClient(cluster.addresses[0]!, 'HTTP/2');
    const open = () => client.open('/v3/watch', { create_request: { key: base64('watched') } });
    const calls = await Promise.all(Array.from({ length: 200 }, open));
    for (const { response } of calls) response.on('error', () => undefined);
    const beforeMiB = peakMiB();
    await cluster.client(1).put(put('watched', 'v'.repeat(1_000_000)));
    await until('most watchers are aborted', hangLimitMs, async () => {
      const metrics = await (await fetch(`http://${cluster.addresses[0]!}/metrics`)).text();
      return /^synod_watches [1-3]?\d$/m.test(metrics) || undefined;
    });
    expect(peakMiB() - beforeMiB).to.be.below(170);
    for (const { response } of calls) response.destroy();
    await cluster.client(1).deleteRange(remove('watched'));
  });

  itWhenExhaustive(
    'reject writes in time, and still overwrite keys, catch up by snapshot and restart',
    async () => {
      let outcome = 'no error';
      let attempts = 0;
      for (; outcome === 'no error' && attempts < 1000; attempts += 1)
        outcome = await failure(cluster.client(1).put(put(`key/${attempts}`, value)));
      expect(outcome).to.equal('RESOURCE_EXHAUSTED etcdserver: mvcc: database space exceeded');
      const metrics = await (await fetch(`http://${cluster.addresses[0]!}/metrics`)).text();
      const metric = (name: string) => Number(new RegExp(`^${name} (.*)`, 'm').exec(metrics)?.[1]);
      expect(metric('synod_quota_bytes') - metric('synod_quota_used_bytes')).to.be.within(0, 101_000);
      expect(metric('synod_no_space_alarm')).to.equal(1);
      const { deleted } = await cluster.client(1).deleteRange(remove('key/2', 'key/4'));

      // The history fills, and the log passes the absent replica.
      await cluster.kill([3]);
      await cluster.client(1).range(range('any'));
      for (let count = 0; count < 1000; count += 1) await cluster.client(1).put(put('key/0', value));
      await cluster.start([3]);
      expect(cluster.logOf(3)).to.include('snapshot-installed');

      await cluster.kill();
      await cluster.start();
      for (const id of ids) {
        const { count } = await cluster.client(id).range(range('key/', 'key0'));
        expect(count).to.equal(BigInt(attempts - 1) - deleted);
      }
    },
  );
});
