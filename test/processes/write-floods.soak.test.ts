import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { expect } from 'chai';
import { Clerk } from '../../src/index.js';
import { EtcdClient, put } from '../api/etcd/etcd-client.js';
import { hangLimitMs } from '../support/run-settings.js';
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

  it('slow the stream of a clerk down', async () => {
    const clerk = new Clerk({ endpoints: cluster.addresses, timeoutMs: hangLimitMs });
    const value = 'v'.repeat(50_000);
    const puts = Array.from({ length: 1000 }, (_, index) => clerk.put(`key/${index % 16}`, value));
    await Promise.all(puts).finally(() => clerk.close());
  });

  it('from many connections leave room for a quiet client', async () => {
    const flooded = flood(32, 400, 1_000_000);
    for (let count = 0; count < 30; count += 1) await cluster.client(1).put(put('quiet', 'v'.repeat(4096)));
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
      const written = { bytes: 0 };
      child.on('message', (responses: number) => (written.bytes = responses * valueBytes));
      try {
        while (written.bytes < 100e6) await cluster.client(1).put(put('quiet', 'v'.repeat(4096)));
      } finally {
        child.kill('SIGKILL');
        await exited;
      }
    });

  it('fail within that memory without a leader', async () => {
    await cluster.kill([2, 3]);
    expect(await flood(8, 400, 1_000_000)).to.have.lengthOf(400);
  });
});
