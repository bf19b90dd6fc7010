/**
 * A replica takes an empty directory for that of a new cluster. So a restore locks and marks its directory before it reads anything, and
 * removes the marker last. No replica starts on a marked directory, and the next restore may delete what an earlier one has left there.
 */

import { rm, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { lockDirectory, lockFolder, removeLock } from '../../nodejs/directory-lock.js';
import { directoryContent, makeDirectories } from '../../nodejs/directory.js';
import { fileMode, syncNodeDirectory } from '../../nodejs/disk.js';
import { restoreMarker } from '../../replica/directory/identity.js';
import { isReplicaFile } from '../../server/layout.js';
import { scratchPrefix } from '../../server/scratch-state.js';
import { SnapshotError } from './errors.js';

/** What a restore writes for one replica, or for a cluster of `synod dev`. */
const isOfRestore = (name: string): boolean =>
  isReplicaFile(name) ||
  name.startsWith(scratchPrefix) ||
  /^(\.probe|replica-\d+|dev\.json(\.new)?)$/.test(name);

/** Those of the names in a directory that keep a restore from using it. */
export function obstaclesIn(names: readonly string[]): string[] {
  const isMarked = names.includes(restoreMarker);
  return names.filter((name) => name !== lockFolder && !(isMarked && isOfRestore(name)));
}

/** Returns whether the directory is marked already. @throws SnapshotError */
async function checkUsable(directory: string): Promise<boolean> {
  const names = await directoryContent(directory);
  if (obstaclesIn(names).length > 0)
    throw new SnapshotError(`${directory} is not empty; choose an empty or new directory`);
  return names.includes(restoreMarker);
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

/**
 * Lets `restore` fill a directory. If its input is rejected, the directory is left as it was found. After any other failure, it stays marked.
 * @throws SnapshotError, DirectoryInUse, UnusableDirectory
 */
export async function restoreInto<Value>(directory: string, restore: () => Promise<Value>): Promise<Value> {
  const created = createdPaths(resolve(directory), await makeDirectories(resolve(directory)));
  // A foreign directory must not get a lock.
  await checkUsable(directory);
  const marker = join(directory, restoreMarker);
  const lock = await lockDirectory(directory);
  try {
    const wasMarked = await checkUsable(directory);
    if (!wasMarked) await writeFile(marker, '', { flag: 'wx', mode: fileMode });
    await removeLeftovers(directory);
    for (const path of created) await syncNodeDirectory(dirname(path));
    const restored = await restore().catch(async (error: unknown) => {
      await removeLeftovers(directory);
      if (wasMarked || !(error instanceof SnapshotError)) throw error;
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
