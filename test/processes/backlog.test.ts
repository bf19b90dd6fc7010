import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { put, range } from '../api/etcd/etcd-client.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { flaggedCluster, type FlaggedCluster } from './flagged-cluster.js';

/** Every tenth value is longer than a part of the backlog. */
const valueOf = (number: number) =>
  `<${number}>`.padEnd(number % 10 === 0 ? 1_200_000 : 20_000, String(number));

describe('a replica that was away from a cluster with state files', () => {
  let cluster: FlaggedCluster;
  before(async () => {
    cluster = await flaggedCluster(['--state-memory-bytes', '1MiB', '--log-limit-bytes', '1MiB']);
    await cluster.start();
  });
  after(() => cluster.close());

  const untilAll = (what: string, holds: (id: number) => boolean | Promise<boolean>, ids = [1, 2]) =>
    until(
      what,
      hangLimitMs,
      async () => (await Promise.all(ids.map(async (id) => holds(id)))).every(Boolean) || undefined,
    );
  const hasBacklog = async (id: number) =>
    (await readdir(join(cluster.path, String(id)))).some((name) => name.startsWith('backlog-'));

  it('catches up from their backlog without a snapshot, and keeps every write when all are killed', async () => {
    let count = 0;
    const write = async (writes: number) => {
      for (const end = count + writes; count < end; count += 1)
        await cluster.client(1).put(put(`key/${1000 + count}`, valueOf(count)));
    };
    await write(30);
    await untilAll(
      'all have a state file',
      (id) => cluster.logOf(id).includes('state-file-created'),
      [1, 2, 3],
    );
    await cluster.kill([3]);
    await cluster.client(1).range(range('any'));
    await write(200);
    await untilAll('both peers have a backlog', hasBacklog);

    await cluster.start([3]);
    await untilAll('the backlog is applied', (id) => cluster.logOf(id).includes('backlog-applied'), [3]);
    await write(1);
    await untilAll('the backlogs are removed', async (id) => !(await hasBacklog(id)));
    expect(cluster.logOf(3)).to.not.include('snapshot-fetched');

    await cluster.kill();
    await cluster.start([2, 3]);
    for (let number = 0; number < count; number += 1) {
      const { kvs } = await cluster.client(3).range(range(`key/${1000 + number}`));
      expect(kvs[0]?.value.toString() === valueOf(number), `key ${number}`).to.equal(true);
    }
  });
});
