import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../../src/index.js';
import { reachableStatus } from '../../../src/status/report.js';
import { summarize } from '../../../src/status/summary.js';
import { Endpoint } from '../../correctness/scenarios/durability/endpoint.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { routedReplicas, type RoutedReplicas } from './routed-replicas.js';

const value = 'x'.repeat(40_000);
const putIntervalMs = 100;

/** Runs in a network namespace of its own. */
describe('a member behind a link of 2 Mbit/s, under 400 kB/s of writes', () => {
  let cluster: RoutedReplicas;
  before(async () => {
    cluster = await routedReplicas();
    await cluster.start();
  });
  after(() => cluster.remove());

  const addressOf = (host: number): string => cluster.endpoints[host - 1]!;

  async function codeOf(host: number, path: string): Promise<number> {
    const response = await fetch(`http://${addressOf(host)}${path}`);
    await response.arrayBuffer();
    return response.status;
  }

  async function isServing(host: number): Promise<boolean> {
    const endpoint = new Endpoint(addressOf(host));
    return endpoint.isServing().finally(() => endpoint.close());
  }

  async function write(host: number, signal: AbortSignal): Promise<void> {
    await using clerk = new Clerk({ endpoints: [addressOf(host)] });
    while (!signal.aborted) await Promise.all([clerk.put('key', value), sleep(putIntervalMs)]);
  }

  /** Waits for the status of a member whose contact to its peers is no reason to fail a probe. */
  const untilReadsFail = (host: number) =>
    until('it reports slow reads', hangLimitMs, async () => {
      const status = await cluster.status(host);
      return status?.trouble.startsWith('linearizable reads') === true ? status : undefined;
    });

  it('is not ready until it has caught up', async () => {
    const leader = (await cluster.status(1))!.leader!.replicaId!;
    const [slow = 0, other = 0] = cluster.network.hosts.filter((host) => host !== leader);
    cluster.network.limitRate(slow, '2mbit');
    const stop = new AbortController();
    const writing = write(leader, stop.signal);
    try {
      await until(
        '/readyz fails',
        hangLimitMs,
        async () => (await codeOf(slow, '/readyz')) === 503 || undefined,
      );
      const status = await untilReadsFail(slow);
      expect(status.serving).to.equal(false);
      for (const path of ['/health', '/readyz', '/readyz/linearizable_read'])
        expect([await codeOf(slow, path), await codeOf(leader, path)], path).to.deep.equal([503, 200]);
      for (const path of ['/livez', '/health?serializable=true', '/readyz?exclude=linearizable_read'])
        expect(await codeOf(slow, path), path).to.equal(200);
      expect([await isServing(slow), await isServing(leader)]).to.deep.equal([false, true]);
      const statuses = [status, (await cluster.status(leader))!, (await cluster.status(other))!];
      const summary = summarize(statuses.map((each) => reachableStatus(each.address, each)));
      expect(summary).to.include({ severity: 'warning', serving: 2 });
    } finally {
      stop.abort();
      await writing;
    }
    cluster.network.limitRate(slow, '1gbit');
    await until('it is ready', hangLimitMs, async () => (await codeOf(slow, '/readyz')) === 200 || undefined);
  });
});
