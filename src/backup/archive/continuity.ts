/**
 * Decides whether a starting replica may continue its last chain. An older copy of a data directory has the same ids as the original, and
 * its cluster issues the same revisions again for other writes. Appending those would restore a state that never existed. A chain is
 * therefore continued only if the keys that it restores have the same hash as those of the cluster at that revision.
 */

import { dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { isBoltFile } from '../../etcd-data/bolt-reader.js';
import { authBuckets } from '../../etcd-data/export.js';
import { withFile } from '../../etcd-data/file.js';
import { ExternalSort } from '../../nodejs/external-sort.js';
import type { ChangeFollower } from '../../replica/change-follower.js';
import { sameBytes } from '../../runtime/bytes.js';
import type { Files } from '../../runtime/files.js';
import { HashSum, sameHash, type Hash64 } from '../../runtime/hash.js';
import { initialAdministration, type Administration } from '../../state/administration.js';
import { decodeAdministration, encodeAdministration } from '../../state/codec/administration-wire.js';
import { quotasFromWire } from '../../state/codec/quota-wire.js';
import type { ImportedChange } from '../../state/mvcc/import.js';
import { compareKeys } from '../../state/mvcc/key-range.js';
import { portableVersion } from '../../state/mvcc/version.js';
import { revisionOfQuotas } from '../../state/quotas/table.js';
import { SnapshotError } from '../restore/errors.js';
import { heldRevision, type SavedFile } from '../restore/reader.js';
import { openSavedFile } from '../restore/saved-file.js';
import type { BackupWatch } from '../watch.js';
import { recordsThrough } from './frames.js';
import type { JournalSource } from './journal.js';
import { backupPathOf, compareStamps, suffixes, type FileNames } from './names.js';
import { continued } from './replay.js';
import { continues, readSegment, type Segment } from './segment.js';
import { usersVersionOf } from './users-at.js';

/** The last two mean that the cluster or the files lack what a comparison needs. */
export type Continuity = 'equal' | 'different' | 'compacted' | 'baseless';

type LiveHash = Awaited<ReturnType<ChangeFollower['hashAt']>>;

interface Context {
  readonly names: FileNames;
  readonly replica: JournalSource;
  readonly watch: BackupWatch;
  readonly follower: Pick<ChangeFollower, 'hashAt'>;
  readonly signal: AbortSignal;
}

/** A backup, and the files from its own to the end of the chain. */
interface Tail {
  readonly backup: SavedFile;
  readonly segments: readonly Segment[];
  readonly files: Files;
}

interface HashedChange extends Hash64 {
  readonly key: string;
}

/** A scheduled backup has etcd's format. The reader of the other format would bypass `files`. */
async function openBackup(path: string, files: Files): Promise<SavedFile | undefined> {
  return (await withFile(path, isBoltFile, files)) ? openSavedFile(path, files) : undefined;
}

/** Begins with the newest backup that can be opened. */
async function* tailsOf(last: Segment, { names, watch, signal }: Context): AsyncGenerator<Tail> {
  const files = await watch.track(() => names.list(suffixes.revisions));
  let segments: Segment[] = [];
  for (const file of files.filter((each) => compareStamps(each, last) <= 0).toReversed()) {
    signal.throwIfAborted();
    const segment = file.path === last.path ? last : await watch.track(() => readSegment(file));
    if (segment.opening === undefined) continue;
    const [next] = segments;
    if (next === undefined ? segment !== last : !continues(next, segment)) return;
    segments = [segment, ...segments];
    const backup = await openBackup(backupPathOf(file), file.files).catch(() => undefined);
    if (backup !== undefined)
      yield { backup: { ...backup, revision: heldRevision(backup) }, segments, files: file.files };
  }
}

function hashedChange(change: ImportedChange): HashedChange {
  const { first, second } = change.version === 0 ? new HashSum() : portableVersion(change);
  return { key: change.key, first, second };
}

/** Sums the last change of each key, to which a deletion adds nothing. @throws SnapshotError if a file is damaged */
async function restoredHash(
  { backup, segments, files }: Tail,
  revision: number,
  onStep: () => void,
): Promise<Hash64> {
  const last = segments.flatMap(({ frames }) => frames.at(-1) ?? []).at(-1);
  const sort = new ExternalSort<HashedChange>({
    compare: (one, other) => compareKeys(one.key, other.key),
    bytesOf: ({ key }) => key.length,
    // A service may have no other directory with room.
    directory: dirname(backup.path),
    files,
  });
  // The reader would report a full directory as damage of the backup.
  const sortFailure = new AbortController();
  try {
    await backup.readChanges(async (saved) => {
      const changes = last ? continued(saved, { backup, segments, last, revision, isTime: false }) : saved;
      for await (const change of changes) {
        onStep();
        await sort.add(hashedChange(change)).catch((error: unknown) => sortFailure.abort(error));
        if (sortFailure.signal.aborted) return;
      }
    });
    sortFailure.signal.throwIfAborted();
    const sum = new HashSum();
    let previous: HashedChange | undefined;
    for await (const change of sort.sorted()) {
      onStep();
      if (previous?.key === change.key) sum.subtract(previous);
      sum.add(change);
      previous = change;
    }
    return sum;
  } finally {
    await sort.close();
  }
}

const encodeQuotas = (quotas: Administration['quotas']): Uint8Array =>
  encodeAdministration({ ...initialAdministration, quotas });

/** Users and quotas change without a revision, and a restore relies on their versions never going back. */
async function hasLostSettings(
  { backup, segments }: Tail,
  present: Administration,
  onStep: () => void,
): Promise<boolean> {
  let { auth, quotas } = backup;
  const hasFrames = segments.some(({ frames }) => frames.length > 0);
  for await (const { frame } of hasFrames ? recordsThrough(segments) : []) {
    onStep();
    for (const { version, administration } of frame.usersBounds)
      if (administration && version >= usersVersionOf(auth)) auth = decodeAdministration(administration).auth;
    if (frame.quotas && frame.quotas.revision > revisionOfQuotas(quotas))
      quotas = quotasFromWire(frame.quotas);
  }
  const usersLead = usersVersionOf(present.auth) - usersVersionOf(auth);
  const quotasLead = revisionOfQuotas(present.quotas) - revisionOfQuotas(quotas);
  if (usersLead < 0 || quotasLead < 0) return true;
  // A backup has only those fields of the users that etcd knows.
  if (usersLead === 0 && !isDeepStrictEqual(authBuckets(present.auth), authBuckets(auth))) return true;
  return quotasLead === 0 && !sameBytes(encodeQuotas(present.quotas), encodeQuotas(quotas));
}

/** @throws SnapshotError if a file is damaged */
async function compareTail(
  tail: Tail,
  through: number,
  atEnd: LiveHash,
  context: Context,
): Promise<Continuity> {
  const { replica, follower, watch, signal } = context;
  // A crash can leave a backup that is ahead of the frames.
  const revision = Math.max(through, tail.backup.revision);
  // Before state version 14, nothing marks a backup of several groups, so its revision can be one too high.
  if (revision > through && replica.group.hasLanes && tail.backup.layout === undefined) return 'baseless';
  const live = revision === through ? atEnd : await follower.hashAt(revision);
  return watch.track(async (onProgress) => {
    const onStep = (): void => {
      signal.throwIfAborted();
      onProgress();
    };
    // This also verifies the backup, whose damage must not look like a difference.
    const restored = await restoredHash(tail, revision, onStep);
    if (live === 'in-future' || (await hasLostSettings(tail, replica.administration, onStep)))
      return 'different';
    if (live === 'compacted') return live;
    return sameHash(live, restored) ? 'equal' : 'different';
  });
}

/** Compares the end of a chain with the cluster. @throws CallError, or the error of a full directory */
export async function continuityOf(last: Segment, context: Context): Promise<Continuity> {
  // The cluster is read first, because it may compact the revision while the files are read.
  const atEnd = await context.follower.hashAt(last.through);
  for await (const tail of tailsOf(last, context)) {
    try {
      return await compareTail(tail, last.through, atEnd, context);
    } catch (error) {
      if (!(error instanceof SnapshotError) || context.signal.aborted) throw error;
    }
  }
  return atEnd === 'in-future' ? 'different' : 'baseless';
}
