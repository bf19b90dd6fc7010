import { expect } from 'chai';
import { oldestServedVersion } from '../../../../src/state/versions.js';
import { temporaryDirectory } from '../../../system/processes/temporary-directory.js';
import { inTurn } from '../../../support/in-turn.js';
import { MixedCluster } from '../cluster.js';
import { readClusterFixture } from '../cluster-fixture.js';
import { expectContents, numberedEntries, putAll, revokeLease, type Contents } from '../contents.js';
import { votingEngines } from '../fixture.js';
import { runOn, withClerk } from '../life.js';
import { canRollFrom, folderOf, lastRelease, releases } from '../releases.js';
import { builtSoftware, current, type Software } from '../software.js';
import { stoppedLog } from '../stopped-log.js';
import { whileCounting } from './counters.js';
import { releasesOfRun } from './release.js';

/** Starts the current release on one member among those of an earlier release, twice as a supervisor might. */
async function expectRefusedStarts(cluster: MixedCluster, id: number, stateVersion: number): Promise<void> {
  const { end, openVotes } = await stoppedLog(cluster.dataOf(id));
  for (let start = 0; start < 2; start += 1) {
    const { exit, stderr } = await cluster.startUntilExit(current, id);
    expect(exit, stderr).to.equal(78);
    expect(stderr).to.include('stop all members of all groups');
    expect(stderr.includes('`synod finish-upgrade`'), stderr).to.equal(stateVersion === 17);
  }
  expect(await stoppedLog(cluster.dataOf(id)), 'the log').to.deep.include({ end, openVotes });
}

/** A member that missed the upgrade must neither serve its old state nor disturb the others. */
async function returnOnOldRelease(cluster: MixedCluster, id: number, old: Software, contents: Contents) {
  const refused = cluster.launch(old, id);
  try {
    await cluster.until('the member is refused', () => refused.output.includes('cannot apply state version'));
    await withClerk(cluster, current, (clerk) => putAll(clerk, contents, numberedEntries('beside', 20, 100)));
  } finally {
    await refused.stop();
  }
}

describe('a release from which an upgrade cannot roll', () => {
  for (const release of releasesOfRun.filter((one) => !canRollFrom(one)))
    for (const engine of inTurn(votingEngines))
      it(`survives the attempt, and is upgraded by a stop of all members: ${release.name}, ${engine}`, async () => {
        const directory = await temporaryDirectory();
        const cluster = await MixedCluster.at(directory.path, engine, []);
        const contents: Contents = { values: {} };
        try {
          const old = await runOn(cluster, release, contents);
          await whileCounting(cluster.endpoints, old, contents, async (untilAllAdvance) => {
            await cluster.stop('SIGTERM', [3]);
            await expectRefusedStarts(cluster, 3, release.stateVersion);
            await untilAllAdvance();
            await cluster.start(old, [3]);
            // From here on, every write needs the vote of member 3.
            await cluster.stop('SIGKILL', [2]);
          });
          expect(await cluster.stateVersion()).to.equal(release.stateVersion);

          await cluster.stop('SIGTERM');
          await cluster.start(current, [1, 3]);
          await cluster.untilStateVersion(oldestServedVersion);
          await expectContents(cluster, current, contents);

          await returnOnOldRelease(cluster, 2, old, contents);
          await cluster.start(current, [2]);
          await expectContents(cluster, current, contents);
          await cluster.finishUpgrade();
          await revokeLease(cluster.endpointOf(2), contents);
          await expectContents(cluster, current, contents);
          await cluster.untilDigestsAgree();
        } finally {
          await cluster.stop('SIGKILL');
          await directory.remove();
        }
      });
});

describe(`a cluster of ${lastRelease.name} at state version 17`, () => {
  const founder = releases.find(({ stateVersion }) => stateVersion === 17)!;
  for (const [engine, flags] of inTurn([
    ['omnipaxos', []],
    ['paxos', ['--hold-state-version']],
  ] as const))
    it(`survives the attempt, and rolls after finish-upgrade: ${[engine, ...flags].join(' ')}`, async () => {
      const directory = await temporaryDirectory();
      const { cluster, contents } = await readClusterFixture(folderOf(founder), engine, directory.path);
      try {
        for (const id of cluster.ids) cluster.ownFlags.set(id, flags);
        const old = await builtSoftware(lastRelease);
        await cluster.start(old);
        await whileCounting(cluster.endpoints, old, contents, async (untilAllAdvance) => {
          await cluster.stop('SIGTERM', [2]);
          await expectRefusedStarts(cluster, 2, 17);
          await cluster.start(old, [2]);
          expect(await cluster.stateVersion()).to.equal(17);
          await old.run('finish-upgrade', '--timeout', '2m', '--endpoints', cluster.endpoints.join());
          for (const id of cluster.ids) {
            await cluster.stop('SIGTERM', [id]);
            await cluster.start(current, [id]);
            await untilAllAdvance();
          }
        });
        expect(await cluster.stateVersion()).to.equal(oldestServedVersion);
        await expectContents(cluster, current, contents);
      } finally {
        await cluster.stop('SIGKILL');
        await directory.remove();
      }
    });
});
