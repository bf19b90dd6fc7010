import { join } from 'node:path';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { isExhaustive, seed } from '../../support/run-settings.js';
import { readClusterFixture } from './cluster-fixture.js';
import { votingEngines } from './fixture.js';
import { allFormats, releasedFormats } from './formats.js';
import { catchUpAndRestart, expectRestorable, saveAndRestore } from './life.js';
import { current } from './software.js';

/** The short form of `make compat`, which needs no git history. */
describe('a killed cluster with a state of many chunks', () => {
  const formats = isExhaustive ? allFormats : releasedFormats;
  for (const [index, format] of formats.entries()) {
    // old-formats opens each format with both engines, and `make compat` takes both through these steps.
    const engines = votingEngines.filter((_, at) => at === (seed + index) % 2);
    for (const engine of engines) {
      it(`opens whole and stays usable, and so does its backup: ${format}, ${engine}`, async () => {
        const directory = await temporaryDirectory();
        const { cluster, contents, backup } = await readClusterFixture(format, engine, directory.path);
        try {
          await expectRestorable(backup, engine, join(directory.path, 'from the fixture'), contents);
          await cluster.start(current);
          await catchUpAndRestart(cluster, contents);
          if (isExhaustive) await saveAndRestore(cluster, contents);
        } finally {
          await cluster.stop('SIGKILL');
          await directory.remove();
        }
      });
    }
  }
});
