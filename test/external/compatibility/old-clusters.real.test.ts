import { join } from 'node:path';
import { temporaryDirectory } from '../../system/processes/temporary-directory.js';
import { isExhaustive, seed } from '../../support/run-settings.js';
import { readClusterFixture } from './cluster-fixture.js';
import { votingEngines } from './fixture.js';
import { catchUpAndRestart, expectRestorable, saveAndRestore } from './life.js';
import { folderOf, generations, releases } from './releases.js';
import { current } from './software.js';

describe('a killed cluster with a state of many chunks', () => {
  const formats = isExhaustive ? generations.map(({ folder }) => folder) : releases.map(folderOf);
  for (const [index, format] of formats.entries()) {
    // old-formats opens the files of each release with both engines.
    const engines = votingEngines.filter((_, at) => isExhaustive || at === (seed + index) % 2);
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
