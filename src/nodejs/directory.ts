import { mkdir, open, readdir, rm, unlink } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { errorMessage, isDiskFull } from '../runtime/errors.js';
import type { Disk } from '../storage/disk.js';
import { whenDescriptorsAllow } from './descriptors.js';
import { codeOf, fileMode, finderFile, nodeDisk, syncNodeDirectory } from './disk.js';

/** The data directory cannot be used. The message contains the reason and a remedy. */
export class UnusableDirectory extends Error {
  readonly code = 'SYNOD_UNUSABLE_DIRECTORY';

  constructor(
    readonly path: string,
    problem: string,
    cause: unknown,
  ) {
    super(`the data directory ${path} ${problem}`, { cause });
    this.name = 'UnusableDirectory';
  }
}

function problemOf(error: unknown): string {
  if (isDiskFull(error)) return 'has no space left. Free disk space or specify another directory';
  switch (codeOf(error)) {
    case 'EEXIST':
    case 'ENOTDIR':
      return 'is not a directory, or one of its parents is not. Specify a directory';
    case 'EACCES':
    case 'EPERM':
      return 'is not readable and writable by this user. Change its owner or permissions, or specify another directory';
    case 'EROFS':
      return 'is on a read-only file system. Specify another directory';
    default:
      return `cannot be used: ${errorMessage(error)}`;
  }
}

/** Explains a system error in a data directory. */
export const unusableDirectory = (path: string, error: unknown): UnusableDirectory =>
  new UnusableDirectory(path, problemOf(error), error);

/** Only the user of the replica may read what clients store. Existing directories keep their mode. */
export const directoryMode = 0o700;

/** What file systems, and macOS, keep in the root of a volume. */
const volumeFolders: ReadonlySet<string> = new Set([
  'lost+found',
  '.zfs',
  '.fseventsd',
  '.Spotlight-V100',
  '.TemporaryItems',
  '.Trashes',
]);

/** etcd writes a file of this name to test its `member/`, and exits if that fails. */
const etcdProbe = '.touch';

/** Keeps etcd from starting on `memberDirectory`, where it would ignore Synod's files and serve an empty store. */
export async function excludeEtcd(memberDirectory: string): Promise<void> {
  // A killed etcd can have left its file. This does not remove a folder.
  await unlink(join(memberDirectory, etcdProbe)).catch(() => undefined);
  // The folder usually exists. If the disk has no room for it, the replica must start nevertheless.
  await mkdir(join(memberDirectory, etcdProbe), { mode: directoryMode }).catch(() => undefined);
}

/** Returns the sorted names in a directory. The root of a new volume counts as empty. */
export async function directoryContent(path: string): Promise<string[]> {
  const names = await readdir(path);
  return names.filter((name) => !volumeFolders.has(name) && name !== etcdProbe && name !== finderFile).sort();
}

/**
 * Opens a directory, and creates it and its parents if they are missing.
 * @param syncEntries replaced by tests that observe the syncs
 * @throws UnusableDirectory
 */
export async function openDirectory(path: string, syncEntries = syncNodeDirectory): Promise<Disk> {
  const directory = resolve(path);
  try {
    const firstCreated = await makeDirectories(directory);
    await probe(directory);
    for (const created of pathsUpTo(directory, firstCreated ?? directory)) {
      await syncParent(created, firstCreated !== undefined, syncEntries);
    }
  } catch (error) {
    throw unusableDirectory(path, error);
  }
  return nodeDisk(directory);
}

/** Returns the first directory that it has created. */
export async function makeDirectories(directory: string): Promise<string | undefined> {
  try {
    return await mkdir(directory, { recursive: true, mode: directoryMode });
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error;
    // Node.js reports a full disk and other causes as ENOENT, unless it creates a single directory.
    const first = await makeDirectories(dirname(directory));
    await mkdir(directory, { mode: directoryMode });
    return first ?? directory;
  }
}

/** Creates and removes a file. Permission bits alone do not show read-only mounts or capabilities of the process. */
async function probe(directory: string): Promise<void> {
  const path = join(directory, '.probe');
  await rm(path, { force: true });
  const handle = await whenDescriptorsAllow(() => open(path, 'wx', fileMode));
  await handle.close();
  await rm(path);
}

/**
 * Lists `directory` and its parents up to `first`. An existing directory is synced too, because an earlier process may have
 * been killed between mkdir and fsync.
 */
function pathsUpTo(directory: string, first: string): string[] {
  const parent = dirname(directory);
  return directory === first || parent === directory ? [directory] : [directory, ...pathsUpTo(parent, first)];
}

async function syncParent(
  directory: string,
  isNew: boolean,
  syncEntries: (path: string) => Promise<void>,
): Promise<void> {
  try {
    await syncEntries(dirname(directory));
  } catch (error) {
    // A file system that cannot sync, such as a read-only squashfs, can still have the mount point of a volume.
    if (!isNew && (codeOf(error) === 'EINVAL' || codeOf(error) === 'EROFS')) return;
    // This process did not create a parent that it may not read, so there is no new entry to sync.
    if (codeOf(error) !== 'EACCES') throw error;
  }
}
