import { expect } from 'chai';
import { archivedThrough } from '../../backup/archive/archived-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { readers, restoreLatest, type Past } from './file-troubles/readers.js';
import { Site, type Moment } from './file-troubles/site.js';
import { troubles, type Trouble } from './file-troubles/troubles.js';
import { itSideBySide } from './side-by-side.js';

/** The archive dates a revision a little later than the trail, so the moment must last until both have it. */
async function archivedMoment(site: Site, value: string): Promise<Moment> {
  const moment = await site.writeAll(value);
  const timeMs = await archivedThrough(site.archive, moment.revision);
  await archivedThrough(site.archive, moment.revision);
  return { ...moment, time: new Date(timeMs).toISOString() };
}

/** Returns the complaints of the commands that have failed. */
async function readAll(site: Site, past: Past, when: string): Promise<string[]> {
  const complaints: string[] = [];
  for (const [name, read] of Object.entries(readers)) {
    const { exitCode, stderr } = await read(site, past).catch((error: unknown) => {
      throw new Error(`${name}, ${when}: ${String(error)}`, { cause: error });
    });
    if (exitCode !== 0) complaints.push(`${name}: ${stderr}`);
  }
  return complaints;
}

/** Runs in its own mount namespace. */
describe('a replica serves, and each command that reads its files is right or fails, if', function () {
  this.timeout(3 * hangLimitMs);

  async function check(trouble: Trouble): Promise<void> {
    const site = await Site.create(trouble.hasDueBackups ? ['--backup-interval', '1s'] : []);
    try {
      await site.start();
      await site.replica.printed('stderr', /backup-saved/);
      const compacted = await archivedMoment(site, 'first');
      const kept = await archivedMoment(site, 'second');
      await site.compact(kept.revision);
      const leastRevision = trouble.shortensArchive === true ? 1 : kept.revision;
      const past = { compacted, kept, leastRevision, isIntact: false };

      await trouble.begin(site);
      await site.writeAll('during');
      await readAll(site, past, 'during the trouble');

      await trouble.end?.(site);
      if (trouble.isHarmless) await archivedMoment(site, 'healed');
      await site.stop('SIGTERM');
      await site.start();
      const { revision } = await site.writeAll('after');
      await archivedThrough(site.archive, revision);
      const restored = await restoreLatest(site, revision);
      expect(restored.exitCode, restored.stderr).to.equal(0);
      const complaints = await readAll(site, { ...past, isIntact: trouble.isHarmless }, 'after a restart');
      if (trouble.isHarmless) expect(complaints).to.deep.equal([]);
    } finally {
      await site.close();
    }
  }

  itSideBySide(
    3,
    troubles.map((trouble) => ({ title: trouble.name, run: () => check(trouble) })),
  );
});
