import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { Clerk } from '../../../src/index.js';
import { EtcdClient, put } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { flaggedCluster, type FlaggedCluster } from './flagged-cluster.js';
import type { Flood } from './flood.js';

describe('floods of writes at a replica with a heap of 256 MiB', function () {
  this.timeout(5 * hangLimitMs);
  let cluster: FlaggedCluster;
  let peakKibibytes = 0;
  let sampler: NodeJS.Timeout;

  /** Returns the errors. */
  async function flood(connections: number, count: number, valueBytes: number): Promise<string[]> {
    const value = Buffer.alloc(valueBytes, 'v');
    // The last put waits for all others, which takes minutes on a busy machine.
    const clients = Array.from(
      { length: connections },
      () => new EtcdClient(cluster.addresses[0]!, {}, 4 * hangLimitMs),
    );
    const outcomes = await Promise.allSettled(
      Array.from({ length: count }, (_, index) =>
        clients[index % connections]!.put(put(`key/${index % 16}`, '', { value })),
      ),
    );
    for (const client of clients) client.close();
    return outcomes.flatMap((outcome) => (outcome.status === 'rejected' ? [String(outcome.reason)] : []));
  }

  /** Returns the revision. */
  const quietPut = async (): Promise<number> =>
    Number((await cluster.client(1).put(put('quiet', 'v'.repeat(4096)))).header!.revision);

  /** Sums a counter over its labels and the replicas. */
  async function total(name: string): Promise<number> {
    const pages = cluster.addresses.map(async (address) => (await fetch(`http://${address}/metrics`)).text());
    const lines = (await Promise.all(pages))
      .flatMap((page) => page.split('\n'))
      .filter((line) => line.startsWith(name));
    expect(lines, name).not.to.be.empty;
    return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
  }

  before(async () => {
    cluster = await flaggedCluster([], { NODE_OPTIONS: '--max-old-space-size=256' });
    await cluster.start();
    sampler = setInterval(() => {
      const status = readFileSync(`/proc/${cluster.pidOf(1)}/status`, 'utf8');
      peakKibibytes = Math.max(peakKibibytes, Number(/RssAnon:\s+(\d+)/.exec(status)?.[1] ?? Infinity));
    }, 100);
  });
  afterEach(() => {
    expect(peakKibibytes).to.be.below(512 * 1024);
  });
  after(async () => {
    clearInterval(sampler);
    await cluster.close();
  });

  it('slow one connection down, and reject nothing', async () => {
    expect(await flood(1, 1000, 50_000)).to.deep.equal([]);
  });

  it('slow the stream of a clerk down, and reject nothing', async () => {
    const clerk = new Clerk({
      endpoints: cluster.addresses,
      timeoutMs: hangLimitMs,
      attemptTimeoutMs: hangLimitMs,
    });
    const value = 'v'.repeat(50_000);
    const delayed = await total('synod_requests_delayed_total');
    const rejected = await total('synod_requests_rejected_total');
    const revision = await quietPut();
    const puts = Array.from({ length: 1000 }, (_, index) => clerk.put(`key/${index % 16}`, value));
    await Promise.all(puts).finally(() => clerk.close());
    expect(await quietPut()).to.equal(revision + 1001);
    expect(await total('synod_requests_delayed_total')).to.be.above(delayed);
    // The clerk would hide rejections by its retries.
    expect(await total('synod_requests_rejected_total')).to.equal(rejected);
  });

  it('from many connections leave room for a quiet client', async () => {
    const flooded = flood(32, 400, 1_000_000);
    for (let count = 0; count < 30; count += 1) await quietPut();
    for (const error of await flooded) expect(error).to.match(/too many requests|too much incomplete/);
  });

  for (const [openRequests, valueBytes] of [
    [1000, 50_000],
    [400, 1_000_000],
  ] as const)
    it(`of ${valueBytes} bytes through the gateway leave room for a quiet client`, async () => {
      const description: Flood = { kind: 'json-put', openRequests, valueBytes };
      const child = fork(new URL('flood.js', import.meta.url), [
        JSON.stringify(description),
        cluster.addresses[0]!,
      ]);
      const exited = once(child, 'exit');
      try {
        // Each write has a revision, so the gaps count the writes of the flood that precede a quiet one.
        const gaps: number[] = [];
        let revision = await quietPut();
        let floodWrites = 0;
        await until('the flood has written 100 MB', 4 * hangLimitMs, async () => {
          const gap = (await quietPut()) - revision - 1;
          revision += gap + 1;
          floodWrites += gap;
          gaps.push(gap);
          return floodWrites * valueBytes >= 100e6 || undefined;
        });
        // In a single queue, each quiet write would wait for all open requests.
        expect(Math.max(...gaps), gaps.join()).to.be.below(openRequests / 8);
      } finally {
        child.kill('SIGKILL');
        await exited;
      }
    });

  it('fail within that memory without a leader', async () => {
    await cluster.kill([2, 3]);
    const errors = await flood(8, 400, 1_000_000);
    expect(errors).to.have.lengthOf(400);
    for (const error of errors)
      expect(error).to.match(/no leader|request timed out|no connection available|too many requests/);
  });
});
