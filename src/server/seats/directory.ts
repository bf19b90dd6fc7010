// What a seat has on its disks.

import { readFile, rename, rm } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { listFiles, suffixes } from '../../backup/archive/names.js';
import { obstaclesIn, restoreInto } from '../../backup/restore/target.js';
import { findState } from '../../bootstrap/layout.js';
import { directoryContent, unusableDirectory } from '../../nodejs/directory.js';
import { codeOf, syncNodeDirectory } from '../../nodejs/disk.js';
import { DirectoryMismatch, identityFile, restoreMarker } from '../../replica/directory/identity.js';
import { describeSystemError } from '../../runtime/errors.js';
import { temporarySuffix } from '../../storage/file-operations.js';

/** Only a missing directory is empty. One that cannot be read may have data. @throws UnusableDirectory */
export const orNone = <Entry>(path: string, listing: Promise<Entry[]>): Promise<Entry[]> =>
  listing.catch((error: unknown) => {
    if (codeOf(error) === 'ENOENT') return [];
    throw unusableDirectory(path, error);
  });

const namesIn = (path: string): Promise<string[]> => orNone(path, directoryContent(path));

const removedPathOf = (dataDirectory: string): string => `${resolve(dataDirectory)}.removed`;

/**
 * Whether a data directory belongs to a replica. Any other content is refused, because it may be data in the wrong place.
 * @param restores whether this process would repeat an interrupted restore
 * @throws DirectoryMismatch, UnusableDirectory
 */
export async function hasReplica(dataDirectory: string, restores: boolean): Promise<boolean> {
  const names = await namesIn(dataDirectory);
  if (names.includes(restoreMarker)) {
    if (restores) return false;
    throw new DirectoryMismatch(
      `${dataDirectory} has a restore that is incomplete. Start the replica after the restore has ended; to join as a new replica, empty the directory`,
    );
  }
  if ((await namesIn(await findState(dataDirectory, 'plain'))).includes(identityFile)) return true;
  const [other] = obstaclesIn(names).filter(
    (name) => name !== '.probe' && name !== identityFile + temporarySuffix,
  );
  if (other === undefined) return false;
  throw new DirectoryMismatch(
    `${dataDirectory} has no replica, but is not empty (it contains ${other}). Check --data-dir; to join as a new replica, empty the directory`,
  );
}

/** Another seat can be chosen after a restore here was interrupted. @throws DirectoryInUse, DirectoryMismatch, UnusableDirectory */
export async function discardIncompleteRestore(dataDirectory: string): Promise<void> {
  if (!(await namesIn(dataDirectory)).includes(restoreMarker)) return;
  // A restore begins by deleting what an earlier one has left.
  await restoreInto(dataDirectory, {}, () => Promise.resolve());
}

const reportLimitCharacters = 500;

/** Determines `EmptySeat.offsite` from the file of `--offsite-report`. Only an empty file says that there are no backups. */
export async function offsiteObstacle(path: string | undefined): Promise<string | undefined> {
  if (path === undefined) return undefined;
  const report = await readFile(path, 'utf8').catch(
    (error: unknown) => `they have not been checked yet (${path}: ${describeSystemError(error)})`,
  );
  return report === '' ? undefined : report.trim().slice(0, reportLimitCharacters);
}

const listingLimitMs = 2000;

/**
 * Returns a function that determines `EmptySeat.hasRemains`, and throws UnusableDirectory. A replica starts without its backup directory, so
 * one that fails or hangs must not keep it from joining. It may have backups, so it does keep the seats from founding an empty cluster.
 */
export function remainsCheck(
  dataDirectory: string,
  backupDirectory: string | undefined,
): () => Promise<boolean> {
  /** A listing that hangs occupies a thread, so there is only one at a time. */
  let listing: Promise<boolean> | undefined;
  return async () => {
    if ((await namesIn(removedPathOf(dataDirectory))).length > 0) return true;
    if (backupDirectory === undefined) return false;
    if (listing !== undefined) return true;
    listing = orNone(backupDirectory, listFiles(backupDirectory, suffixes.backup))
      .then((files) => files.length > 0)
      .catch(() => true)
      .finally(() => (listing = undefined));
    return Promise.race([listing, sleep(listingLimitMs, true, { ref: false })]);
  };
}

export const deleteRemoved = (dataDirectory: string): Promise<void> =>
  rm(removedPathOf(dataDirectory), { recursive: true, force: true });

/** Frees the seat of a removed replica. Its files stay until the successor votes. @throws UnusableDirectory */
export async function setAside(dataDirectory: string): Promise<void> {
  try {
    await deleteRemoved(dataDirectory);
    await rename(dataDirectory, removedPathOf(dataDirectory));
    await syncNodeDirectory(dirname(resolve(dataDirectory)));
  } catch (error) {
    throw unusableDirectory(dataDirectory, error);
  }
}
