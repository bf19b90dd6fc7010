import { expect } from 'chai';
import { oldestServedVersion } from '../../../src/state/versions.js';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import type { MixedCluster } from './cluster.js';
import { expectContents, limits, numberedEntries, putAll, revokeLease } from './contents.js';
import { readKilledFixture, type KilledRecord, type Lineage, type Role } from './killed-fixture.js';
import { withClerk } from './life.js';
import { current } from './software.js';

/** Adds the writes in doubt that have happened to the contents. A new write first closes the slots that they could still fill. */
function settleDoubts(cluster: MixedCluster, { contents, inDoubt }: KilledRecord): Promise<void> {
  return withClerk(cluster, current, async (clerk) => {
    await putAll(clerk, contents, numberedEntries('upgraded', 20, 100));
    for (const key of inDoubt) {
      if ((await clerk.get(key, limits)) === '') continue;
      contents.values[key] = key;
      if (key.startsWith('leased')) contents.lease?.keys.push(key);
    }
  });
}

/** Declares a test that starts the current release on a killed cluster. A dead member returns when the others have served. */
export function itOpensKilled(lineage: Lineage, engine: string, dead: Role | undefined): void {
  const members = dead === undefined ? 'all members' : `the member "${dead}" dead`;
  it(`has every acknowledged write and lease: ${lineage.name}, ${engine}, ${members}`, async () => {
    const directory = await temporaryDirectory();
    const { cluster, record } = await readKilledFixture(lineage, engine, directory.path);
    const { contents, ids } = record;
    const late = dead === undefined ? [] : [ids[dead]];
    try {
      expect(contents.values).to.include.keys(...record.onlyVotes);
      await cluster.start(
        current,
        cluster.ids.filter((id) => !late.includes(id)),
      );
      await settleDoubts(cluster, record);
      const versions = lineage.releases.map(({ stateVersion }) => stateVersion);
      expect(await cluster.stateVersion()).to.equal(Math.max(oldestServedVersion, ...versions));
      await expectContents(cluster, current, contents);

      await cluster.start(current, late);
      await expectContents(cluster, current, contents);
      await revokeLease(cluster.endpointOf(ids.behind), contents);
      await expectContents(cluster, current, contents);
      await cluster.untilDigestsAgree();
    } finally {
      await cluster.stop('SIGKILL');
      await directory.remove();
    }
  });
}
