import { expect } from 'chai';
import { join } from 'node:path';
import { temporaryDirectory } from '../../../system/processes/temporary-directory.js';
import { expectEachOnce, history } from '../../../trail/recorded.js';
import { MixedCluster } from '../cluster.js';
import { limits } from '../contents.js';
import { votingEngines } from '../fixture.js';
import { current, Software } from '../software.js';
import { builtRelease } from './release.js';

/** Release 0.6.0, the last whose batches name no authors. */
const commit = '20e85f71';

describe('a rolling upgrade that turns the trail on', () => {
  for (const engine of votingEngines) {
    it(`fails no write, and has a gap until the state version is raised: ${engine}`, async () => {
      const release = new Software(await builtRelease(commit));
      const directory = await temporaryDirectory();
      const cluster = await MixedCluster.at(directory.path, engine);
      const trailOf = (id: number) => join(directory.path, `trail-${id}`);
      const load = { count: 0, isStopped: false };
      const untilWritten = (count: number) => {
        const target = load.count + count;
        return cluster.until('the clients write', () => load.count > target);
      };
      try {
        await cluster.start(release);
        const clerk = await release.clerk(cluster.endpoints);
        await clerk.put('early', '', limits);
        const writers = Promise.all(
          Array.from({ length: 8 }, async (_, writer) => {
            for (; !load.isStopped; load.count += 1) await clerk.append(`key/${writer}`, '.', limits);
          }),
        );
        const upgrade = async () => {
          for (const id of cluster.ids) {
            await untilWritten(300);
            await cluster.stop('SIGTERM', [id]);
            await cluster.start(current, [id], '--trail-dir', trailOf(id));
            // The replica also asks those of the release.
            const { changes } = await history('key/0', '--limit', '1', '--endpoints', cluster.endpointOf(id));
            if (id === 1) expect(changes[0]!.by).to.equal(null);
          }
          await cluster.untilUpgraded();
          await untilWritten(300);
        };
        await Promise.all([writers, upgrade().finally(() => (load.isStopped = true))]).finally(() =>
          clerk.close(),
        );

        for (const id of cluster.ids) {
          const { changes, trailGaps } = await history(
            'key/',
            '--prefix',
            '--limit',
            '1',
            '--endpoints',
            cluster.endpointOf(id),
          );
          expect(changes[0]).to.deep.include({ revision: load.count + 2 });
          expect([changes[0]!.by?.address, trailGaps]).to.deep.equal(['127.0.0.1', []]);
          expect(expectEachOnce(trailOf(id), load.count + 2)).not.to.deep.equal([]);
        }
        expect(
          (await history('early', '--endpoints', cluster.endpointOf(1))).trailGaps?.[0]?.fromRevision,
        ).to.equal(2);
      } finally {
        await cluster.stop('SIGKILL');
        await directory.remove();
      }
    });
  }
});
