import type { Mutant } from './mutant.js';

const simulated = { engine: 'omnipaxos', archive: true } as const;
const tested = { engine: 'paxos', detectedBy: 'backup/schedule' } as const;

/** Bugs that make a restore inexact, or a backup directory useless without notice. */
export const archiveMutants: readonly Mutant[] = [
  {
    ...simulated,
    name: 'backup-of-groups-hides-a-revision',
    rule: 'archive: a backup of several groups lacks the revision that it names',
    groups: 3,
    edits: [
      {
        file: 'backup/archive/replay.js',
        find: 'let through = range.backup.revision - 1;',
        replace: 'let through = range.backup.revision + (range.backup.layout ? 1 : 0);',
      },
    ],
  },
  {
    ...simulated,
    name: 'absence-keeps-the-earlier-users',
    rule: 'archive: a restore has the users of its revision, or says that they are uncertain',
    edits: [
      {
        file: 'backup/archive/users-at.js',
        find: 'const taken =',
        replace: 'return { auth: earlier.auth, gap: undefined, isEnabledNext: false }; const taken =',
      },
    ],
  },
  {
    engine: 'paxos',
    detectedBy: 'backup/archive/journal.real',
    name: 'unknown-lease-ends-at-once',
    rule: 'archive: a key whose lease is unknown outlives its restore',
    edits: [
      {
        file: 'backup/archive/leases-at.js',
        find: 'ttls.set(id, unknownLeaseTtlSeconds)',
        replace: 'ttls.set(id, 1)',
      },
    ],
  },
  {
    ...simulated,
    name: 'cluster-id-names-a-history',
    rule: 'archive: a cluster that has lost its data begins another history',
    edits: [
      {
        file: 'backup/archive/histories.js',
        find: 'const same =',
        replace: 'names.add(stretch[0].opening.clusterId); const same =',
      },
    ],
  },
  {
    ...simulated,
    name: 'reached-revision-continues-a-chain',
    rule: 'archive: a chain is continued only if it restores the keys of the cluster',
    edits: [{ file: 'backup/archive/continuity.js', find: 'sameHash(live, restored)', replace: 'true' }],
  },
  {
    ...simulated,
    name: 'last-name-is-the-latest-backup',
    rule: 'backups: the newest backup of each replica is verified',
    edits: [{ file: 'backup/archive/latest.js', find: 'intact.has(owner)', replace: 'intact.size > 0' }],
  },
  {
    ...simulated,
    name: 'written-means-restorable',
    rule: 'backups: a lost file is noticed, and a new backup follows',
    edits: [
      {
        file: 'backup/health.js',
        find: 'status !== undefined && status.size >= bytes',
        replace: 'true',
      },
    ],
  },
  {
    ...tested,
    name: 'pruning-trusts-the-newest-backup',
    rule: 'backups: the last restorable backup is never deleted',
    edits: [{ file: 'backup/retention.js', find: 'retained.path !== verifiedPath', replace: 'false' }],
  },
  {
    ...simulated,
    name: 'names-never-go-back',
    rule: 'backups: a wrong clock misdates no later backup',
    edits: [
      { file: 'backup/archive/names.js', find: 'timeMs >= nowMs + stampLeadLimitMs', replace: 'false' },
    ],
  },
];
