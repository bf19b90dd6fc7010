import type { Mutant } from './mutant.js';

const engine = 'omnipaxos';

export const operationMutants: readonly Mutant[] = [
  {
    name: 'archived-change-replayed-twice',
    rule: 'archive: a change that two files have is restored once',
    engine,
    detectedBy: 'backup/archive/files.real',
    edits: [
      { file: 'backup/archive/frames.js', find: 'through = Math.max(through, frame.through);', replace: '' },
    ],
  },
  {
    name: 'archived-frame-replayed-whole',
    rule: 'archive: a restore ends at its revision, also within a frame',
    engine,
    detectedBy: 'backup/archive/files.real',
    edits: [{ file: 'backup/archive/frames.js', find: '&& numbers.modRevision <= revision', replace: '' }],
  },
  {
    name: 'archived-lease-ends-early',
    rule: 'archive: a lease lasts as long as its keys',
    engine,
    detectedBy: 'backup/archive/files.real',
    edits: [{ file: 'backup/archive/leases-at.js', find: 'frame.through <= revision', replace: 'true' }],
  },
  {
    name: 'cut-record-is-damage',
    rule: 'archive: a crash during a write is no damage',
    engine,
    detectedBy: 'backup/archive/files.real',
    edits: [
      {
        file: 'backup/archive/records.js',
        find: 'if (record === undefined) return;',
        replace: 'if (record === undefined) throw new DamagedRecord(offset);',
      },
    ],
  },
  {
    name: 'time-of-an-outage-restored',
    rule: 'archive: a time at which the replica was down has no revision',
    engine,
    detectedBy: 'backup/archive/files.real',
    edits: [
      { file: 'backup/archive/archive.js', find: '&& next.timeMs - frame.timeMs <= spanGapMs', replace: '' },
    ],
  },
  {
    name: 'late-frame-has-a-time',
    rule: 'archive: a revision that was archived late has no time',
    engine,
    detectedBy: 'backup/archive/files.real',
    edits: [
      { file: 'backup/archive/archive.js', find: 'next?.isCurrent === true', replace: 'next !== undefined' },
    ],
  },
  {
    name: 'next-file-repeats-its-start',
    rule: 'archive: a file names the revision that it continues',
    engine,
    detectedBy: 'backup/archive/files.real',
    edits: [
      {
        file: 'backup/archive/appender.js',
        find: 'afterRevision: this.#through',
        replace: 'afterRevision: this.#through + 1',
      },
    ],
  },
  {
    name: 'archived-content-not-checked',
    rule: 'archive: a damaged record is not restored',
    engine,
    detectedBy: 'backup/archive/restore.real',
    edits: [
      {
        file: 'backup/archive/records.js',
        find: 'crc32(record.subarray(at.content)) !== start.readUInt32LE(at.contentCrc)',
        replace: 'false',
      },
    ],
  },
  {
    name: 'missing-file-skipped',
    rule: 'archive: a restore does not pass over a missing file',
    engine,
    detectedBy: 'backup/archive/restore.real',
    edits: [{ file: 'backup/archive/archive.js', find: '&& continues(segment, last)', replace: '' }],
  },
  {
    name: 'archived-roles-ignored',
    rule: 'archive: a restore has the users and roles of its moment',
    engine,
    detectedBy: 'backup/archive/restore.real',
    edits: [{ file: 'backup/archive/users-at.js', find: 'auth = archived;', replace: ';' }],
  },
  {
    name: 'restores-share-revisions',
    rule: 'restore: each restored cluster starts above the earlier ones',
    engine,
    detectedBy: 'client/second-restore.real',
    edits: [{ file: 'backup/restore/restore.js', find: 'state.markProvisional();', replace: ';' }],
  },
  {
    name: 'restores-share-cluster-id',
    rule: 'archive: each restore has a cluster id of its own',
    engine,
    detectedBy: 'backup/archive/restore.real',
    edits: [
      {
        file: 'backup/archive/restores.js',
        find: 'Math.max(archive.highestRevision, lastSerialOf(records))',
        replace: 'archive.highestRevision',
      },
    ],
  },
  {
    name: 'restart-begins-a-chain',
    rule: 'archive: a restart continues the chain',
    engine,
    detectedBy: 'backup/archive/restore.real',
    edits: [{ file: 'backup/archive/archiver.js', find: 'hasGap ? undefined : last', replace: 'undefined' }],
  },
  {
    name: 'revisions-outlive-their-backup',
    rule: 'archive: revisions are deleted with their backup',
    engine,
    detectedBy: 'backup/archive/restore.real',
    edits: [
      {
        file: 'backup/retention.js',
        find: 'earlier = unneeded.filter',
        replace: 'earlier = excess.filter',
      },
    ],
  },
  {
    name: 'undo-ignores-the-preview',
    rule: 'undo: a key that has changed since the preview stays',
    engine,
    detectedBy: 'cli/undo.real',
    edits: [{ file: 'backup/undo/plan.js', find: 'present.modRevision > seenRevision', replace: 'false' }],
  },
  {
    name: 'undo-ignores-a-later-deletion',
    rule: 'undo: a key that was deleted since the preview stays deleted',
    engine,
    detectedBy: 'cli/undo.real',
    edits: [{ file: 'backup/undo/plan.js', find: 'seen !== undefined', replace: 'false' }],
  },
  {
    name: 'undo-writes-unconditionally',
    rule: 'undo: a key that changes during the command stays',
    engine,
    detectedBy: 'cli/undo.real',
    edits: [{ file: 'backup/undo/write.js', find: 'if: steps.map(', replace: 'if: [].map(' }],
  },
  {
    name: 'undo-deletes-new-keys',
    rule: 'undo: a key that was created since the target stays',
    engine,
    detectedBy: 'cli/undo.real',
    edits: [{ file: 'backup/undo/plan.js', find: '!deletesNew', replace: 'false' }],
  },
  {
    name: 'undo-from-a-foreign-archive',
    rule: 'undo: the archive of another cluster is refused',
    engine,
    detectedBy: 'cli/undo.real',
    edits: [
      {
        file: 'cli/archive/live-history.js',
        find: 'doubt !== undefined',
        replace: 'false',
      },
    ],
  },
  {
    name: 'usage-ignores-permissions',
    rule: 'usage: a user sees only the keys that it may read',
    engine,
    detectedBy: 'cli/usage.real',
    edits: [
      {
        file: 'api/usage/methods.js',
        find: '[...user.read.within(withPrefix(prefix))]',
        replace: '[withPrefix(prefix)]',
      },
    ],
  },
  {
    name: 'top-names-other-clients',
    rule: 'usage: only the role root sees other users',
    engine,
    detectedBy: 'cli/usage.real',
    edits: [{ file: 'api/traffic/traffic-count.js', find: '(query.user ?? user) === user', replace: 'true' }],
  },
  {
    name: 'du-skips-other-groups',
    rule: 'usage: the sums cover all groups',
    engine,
    detectedBy: 'cli/usage.real',
    edits: [{ file: 'api/usage/space.js', find: 'number === own ? [] : number', replace: '[]' }],
  },
  {
    name: 'du-cuts-a-revision',
    rule: 'usage: a part of the history ends with a whole revision',
    engine,
    detectedBy: 'state/usage/space',
    edits: [
      {
        file: 'state/usage/space.js',
        find: 'isLate && modRevision > lastRevision',
        replace: 'isLate && modRevision >= lastRevision && lastRevision > cursor.revision',
      },
    ],
  },
];
