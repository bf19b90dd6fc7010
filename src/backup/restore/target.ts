/**
 * A replica takes an empty directory for that of a new cluster. So a restore locks and marks its directory before it reads anything, and
 * removes the marker last. No replica starts on a marked directory, and the next restore may delete what an earlier one has left there. The
 * marker holds the beginning of the directory ids that the restore writes, so files that an operator has put back are never deleted.
 */

import { constants, readFile, rm, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { lockDirectory, lockFolder, removeLock } from '../../nodejs/directory-lock.js';
import { directoryContent, makeDirectories } from '../../nodejs/directory.js';
import { fileMode, readOnlyDisk, syncNodeDirectory } from '../../nodejs/disk.js';
import { realRandom } from '../../nodejs/random.js';
import { DirectoryMismatch, restoreMarker, storedIdentity } from '../../replica/directory/identity.js';
import { isReplicaFile } from '../../bootstrap/layout.js';
import { scratchPrefix } from '../../bootstrap/scratch-state.js';
import { SnapshotError } from './errors.js';

/** What a restore writes for one replica, or for a cluster of `synod dev`. */
const isOfRestore = (name: string): boolean =>
  isReplicaFile(name) ||
  name.startsWith(scratchPrefix) ||
  /^(\.probe|replica-\d+|dev\.json(\.new)?)$/.test(name);

/** Those of the names in a directory that keep a restore from using it. */
export function obstaclesIn(names: readonly string[]): string[] {
  const isMarked = names.includes(restoreMarker);
  return names.filter(
    (name) => name !== lockFolder && !name.startsWith(scratchPrefix) && !(isMarked && isOfRestore(name)),
  );
}

/** Returns whether the directory is marked already. @throws SnapshotError */
async function checkUsable(directory: string): Promise<boolean> {
  const names = await directoryContent(directory);
  if (obstaclesIn(names).length > 0)
    throw new SnapshotError(`${directory} is not empty; choose an empty or new directory`);
  return names.includes(restoreMarker);
}

/** @throws DirectoryMismatch if the directory has a replica that the marked restore has not written */
async function checkOwner(directory: string): Promise<void> {
  const idPrefix = await readFile(join(directory, restoreMarker), 'utf8');
  const folders = (await directoryContent(directory)).filter((name) => name.startsWith('replica-'));
  for (const folder of ['', ...folders]) {
    const identity = await storedIdentity(readOnlyDisk(join(directory, folder)));
    if (identity === undefined || (idPrefix !== '' && identity.directoryId.startsWith(idPrefix))) continue;
    throw new DirectoryMismatch(
      `${directory} has the files of a replica that no incomplete restore has written. To use them, delete ${restoreMarker}; to restore, choose an empty directory`,
    );
  }
}

async function removeLeftovers(directory: string): Promise<void> {
  for (const name of await directoryContent(directory))
    if (name !== restoreMarker && isOfRestore(name)) await rm(join(directory, name), { recursive: true });
  await syncNodeDirectory(directory);
}

/** The directory and those of its parents that were created with it, the deepest first. */
function createdPaths(directory: string, firstCreated: string | undefined): string[] {
  if (firstCreated === undefined) return [];
  return directory.length <= firstCreated.length
    ? [directory]
    : [directory, ...createdPaths(dirname(directory), firstCreated)];
}

/** A directory that is locked and marked. */
export interface Claim {
  readonly directory: string;
  /** Half of a directory id. */
  readonly idPrefix: string;
}

interface ClaimOptions {
  /** The caller's claim of this directory, or of the cluster that contains it. */
  readonly claim?: Claim | undefined;
  /** Recognizes further errors that reject the input, as SnapshotError does. */
  readonly isRejection?: (error: unknown) => boolean;
}

/**
 * Lets `restore` fill a directory. If its input is rejected, the directory is left as it was found. After any other failure, it stays marked.
 * @throws SnapshotError, DirectoryInUse, UnusableDirectory
 */
export async function restoreInto<Value>(
  directory: string,
  { claim, isRejection }: ClaimOptions,
  restore: (claim: Claim) => Promise<Value>,
): Promise<Value> {
  if (claim?.directory === directory) return restore(claim);
  const idPrefix = claim?.idPrefix ?? realRandom.hex(16);
  const created = createdPaths(resolve(directory), await makeDirectories(resolve(directory)));
  // A foreign directory must not get a lock.
  await checkUsable(directory);
  const marker = join(directory, restoreMarker);
  const lock = await lockDirectory(directory);
  try {
    const wasMarked = await checkUsable(directory);
    await (wasMarked ? checkOwner(directory) : writeFile(marker, '', { flag: 'wx', mode: fileMode }));
    await removeLeftovers(directory);
    await writeFile(marker, idPrefix, {
      flag: constants.O_WRONLY | constants.O_TRUNC | constants.O_NOFOLLOW,
      flush: true,
    });
    for (const path of created) await syncNodeDirectory(dirname(path));
    const restored = await restore({ directory, idPrefix }).catch(async (error: unknown) => {
      await removeLeftovers(directory);
      if (wasMarked || !(error instanceof SnapshotError || isRejection?.(error))) throw error;
      await rm(marker);
      await removeLock(directory);
      for (const path of created) await rmdir(path).catch(() => undefined);
      throw error;
    });
    await rm(marker);
    await syncNodeDirectory(directory);
    return restored;
  } finally {
    await lock.release();
  }
}
