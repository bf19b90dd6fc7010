import { join } from 'node:path';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { restore } from '../../backup/archive/archived-cluster.js';
import { inTurn } from '../../support/in-turn.js';
import { readClusterFixture } from './cluster-fixture.js';
import { expectContents, expectVersions } from './contents.js';
import { votingEngines } from './fixture.js';
import { catchUpAndRestart, expectRestorable, saveAndRestore } from './life.js';
import { generations } from './releases.js';
import { current } from './software.js';

const fixtures = generations.flatMap(({ folder }) =>
  votingEngines.toReversed().map((engine) => ({ folder, engine })),
);
/** A seed selects one engine for each release, and killed.real opens the logs of the other. */
const opened = inTurn(fixtures, votingEngines.length);
/** These are among the opened ones, because their steps are multiples of that step. */
const continued = inTurn(fixtures, 3 * votingEngines.length);
const restored = inTurn(fixtures);

describe('a killed cluster with a state of many chunks', () => {
  for (const fixture of opened) {
    const { folder, engine } = fixture;
    it(`opens whole, and so does its backup: ${folder}, ${engine}`, async () => {
      const directory = await temporaryDirectory();
      const { cluster, contents, backup } = await readClusterFixture(folder, engine, directory.path);
      try {
        const fromBackup = await restore(directory.path, backup, '--bump-revision', '0');
        await fromBackup.use((_, address) => expectVersions(address, contents));
        if (restored.includes(fixture))
          await expectRestorable(backup, engine, join(directory.path, 'from the fixture'), contents);

        await cluster.start(current);
        await expectContents(cluster, current, contents);
        await cluster.untilDigestsAgree();
        if (continued.includes(fixture)) await catchUpAndRestart(cluster, contents);
        if (restored.includes(fixture)) await saveAndRestore(cluster, contents);
      } finally {
        await cluster.stop('SIGKILL');
        await directory.remove();
      }
    });
  }
});
