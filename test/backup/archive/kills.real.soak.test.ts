import { expect } from 'chai';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../../src/runtime/random.js';
import { failure, puts, range, removes, txn } from '../../api/etcd/etcd-client.js';
import { eventually } from '../../api/shards/three-groups.js';
import { flaggedCluster } from '../../system/processes/flagged-cluster.js';
import { hangLimitMs, seed } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { archivedThrough, contentOf, restore } from './archived-cluster.js';

const killCount = 3;
const restoreCount = 8;

describe('an archive under transactions, whose replica is killed', () => {
  it(`restores ${restoreCount} random revisions as the store had them (seed ${seed})`, async () => {
    const [cluster, random] = [await flaggedCluster(['--keep-history']), seededRandom(seed)];
    const archive = join(cluster.path, 'backups');
    const archiving = [
      '--keep-history',
      '--backup-dir',
      archive,
      '--backup-archive',
      '--backup-interval',
      '3s',
    ];
    try {
      await Promise.all([cluster.start([1], archiving), cluster.start([2, 3])]);
      await archivedThrough(archive, 1);
      let isOver = false;
      const writers = Array.from({ length: 8 }, async (_, index) => {
        while (!isOver) {
          const folder = `${random.below(40)}/`;
          const steps = Array.from({ length: 1 + random.below(6) }, (_unused, key) =>
            random.below(4) === 0
              ? removes(`${folder}${key}`)
              : puts(`${folder}${key}`, random.hex(4).padEnd(random.below(600))),
          );
          await failure(
            cluster
              .client(2 + (index % 2))
              .txn(txn([], random.below(30) === 0 ? [removes(folder, `${folder}~`)] : steps)),
          );
        }
      });
      const revisionNow = (): Promise<number> =>
        until('replica 2 reads', hangLimitMs, () =>
          cluster
            .client(2)
            .range(range('any'))
            .then(
              ({ header }) => Number(header?.revision),
              // A read can fail while the leader changes.
              () => undefined,
            ),
        );
      const untilWritten = async (): Promise<void> => {
        const before = await revisionNow();
        await eventually('the writers advance', async () => (await revisionNow()) > before + 20);
      };
      for (let kills = 0; kills < killCount; kills += 1) {
        await untilWritten();
        await sleep(random.between(300, 3000));
        await cluster.kill([1]);
        await untilWritten();
        await sleep(random.between(0, 1000));
        await cluster.start([1], archiving);
      }
      isOver = true;
      await Promise.all(writers);
      const last = await revisionNow();
      await archivedThrough(archive, last);
      console.log(`  ${last} revisions`);
      for (let count = 0; count < restoreCount; count += 1) {
        const revision = 2 + random.below(last - 1);
        const restored = await restore(cluster.path, archive, '--at-revision', `${revision}`);
        expect(await restored.use((copy) => contentOf(copy)), `${revision}`).to.deep.equal(
          await contentOf(cluster.client(2), revision),
        );
      }
    } finally {
      await cluster.close();
    }
  }).timeout(10 * hangLimitMs);
});
