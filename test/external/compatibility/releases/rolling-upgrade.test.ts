import { expect } from 'chai';
import { join } from 'node:path';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { inTurn } from '../../../support/in-turn.js';
import { expectEachOnce, history, synod } from '../../../trail/recorded.js';
import { MixedCluster } from '../cluster.js';
import { expectContents, loadPrefix, revisionAt, type Contents } from '../contents.js';
import { votingEngines } from '../fixture.js';
import { catchUpBySnapshot, createCluster, goOnLiving, writeSnapshots } from '../life.js';
import { canRollFrom, releases, type Release } from '../releases.js';
import { builtSoftware, current, type Software } from '../software.js';
import { whileCounting } from './counters.js';

function itRollsFrom(release: Release): void {
  let directory: TemporaryDirectory;
  let cluster: MixedCluster;
  let old: Software;
  beforeEach(async () => {
    directory = await temporaryDirectory();
    old = await builtSoftware(release);
  });
  afterEach(async () => {
    await cluster.stop('SIGKILL');
    await directory.remove();
  });

  for (const engine of inTurn(votingEngines))
    it(`is rolled back without a flag, is repeated, and fails no call: ${engine}`, async () => {
      cluster = await MixedCluster.at(directory.path, engine);
      const contents = await createCluster(cluster, old);
      const [first = 0, ...others] = cluster.ids;
      await whileCounting(cluster.endpoints, old, contents, async (untilAllAdvance) => {
        const restart = async (ids: readonly number[], software: Software) => {
          for (const id of ids) {
            await cluster.stop('SIGTERM', [id]);
            await cluster.start(software, [id]);
            await untilAllAdvance();
          }
        };
        // The current release installs a snapshot of the older one, and then writes snapshots of its own.
        await catchUpBySnapshot(cluster, first, current, contents);
        await restart(others, current);
        await writeSnapshots(cluster, current, contents);
        await expectContents(cluster, current, contents);
        expect(await cluster.stateVersion()).to.equal(release.stateVersion);
        expect(await synod('status', '--endpoints', cluster.endpoints.join())).to.include('finish-upgrade');

        // The older release installs a snapshot of the current one, and opens the directories that it has written.
        await catchUpBySnapshot(cluster, first, old, contents);
        await restart(others, old);
        await expectContents(cluster, old, contents);

        await restart(cluster.ids, current);
        await goOnLiving(cluster, contents);
      });
      await expectContents(cluster, current, contents);
    });

  it('continues the trail without a gap, also across the rollback', async () => {
    cluster = await MixedCluster.at(directory.path, 'omnipaxos', []);
    const contents: Contents = { values: {} };
    const trailOf = (id: number) => join(directory.path, `trail-${id}`);
    for (const id of cluster.ids) cluster.ownFlags.set(id, ['--trail-dir', trailOf(id)]);
    await cluster.start(old);
    await whileCounting(cluster.endpoints, old, contents, async (untilAllAdvance) => {
      for (const software of [current, old, current])
        for (const id of cluster.ids) {
          await cluster.stop('SIGTERM', [id]);
          await cluster.start(software, [id]);
          await untilAllAdvance();
        }
      await cluster.finishUpgrade();
    });

    const revision = await revisionAt(cluster.endpointOf(1));
    for (const id of cluster.ids) {
      const words = ['--prefix', '--limit', `${revision}`, '--endpoints', cluster.endpointOf(id)];
      const { changes, trailGaps } = await history(loadPrefix, ...words);
      expect(trailGaps).to.deep.equal([]);
      expect(changes.map(({ by }) => by?.address)).to.deep.equal(Array(revision - 1).fill('127.0.0.1'));
    }
    await cluster.stop('SIGTERM');
    for (const id of cluster.ids) expect(expectEachOnce(trailOf(id), revision)).to.deep.equal([]);
  });
}

for (const release of releases.filter(canRollFrom))
  describe(`a rolling upgrade from ${release.name} under the load of its clerks`, () => itRollsFrom(release));
