// Fails if code outside src/state/ tests a flag that is true in every state version at which a replica serves.
import { globSync, readFileSync } from 'node:fs';
import { oldestServedVersion, rulesOf } from '../src/state/upgrade/thresholds.ts';

/** The files that can meet an earlier version, each with the flags that it may test. */
const exceptions = {
  // A replica that is closed to clients votes, applies and transfers state, possibly beside an earlier release.
  'src/replica/wiring.ts': ['reportsVotes', 'namesAuthors', 'ownsSlots'],
  'src/replica/snapshots/backlog.ts': ['hasBacklog'],
  'src/trail/recorder.ts': ['namesAuthors'],
  'src/sim/clusters/earlier-writes.ts': ['hasRandomSessionIds', 'hasVersionedStore'],
  'src/sim/monitors/trail.ts': ['namesAuthors'],
  // It keeps its files so that the earlier release still opens them.
  'src/replica/state-file/incoming.ts': ['hasLargeStores', 'hasSummarizedKeys'],
  'src/replica/state-file/keeper.ts': ['hasLargeStores', 'hasSummarizedKeys', 'copiesRows'],
  'src/replica/state-file/writer.ts': ['hasSummarizedKeys'],
  'src/server/member-move.ts': ['hasMemberDirectory'],
  // A client can reach a cluster of an earlier release, and etcd has no state version.
  'src/migration/copy.ts': ['keepsRoutes'],
  'src/client/calls/group-client.ts': ['hasSessionMetadata'],
};

const oldFlags = Object.entries(rulesOf(oldestServedVersion))
  .filter(([, value]) => value === true)
  .map(([flag]) => flag);

const paths = globSync('src/**/*.{ts,tsx}', { exclude: ['src/state/**'] });
for (const path of new Set([...paths, ...Object.keys(exceptions)])) {
  const text = readFileSync(path, 'utf8');
  // A file that mentions no version can only use such a name for something else.
  const words = new Set(/version/i.test(text) ? text.split(/\W+/) : []);
  const allowed = exceptions[path] ?? [];
  for (const flag of oldFlags.filter((name) => words.has(name) !== allowed.includes(name))) {
    const problem = words.has(flag)
      ? `${flag} is true whenever a replica serves; remove the test, or ask \`replica.voting\` if it is about primary-backup`
      : `${flag} is no longer tested; remove it from scripts/check-thresholds.js`;
    console.error(`${path}: ${problem}`);
    process.exitCode = 1;
  }
}
