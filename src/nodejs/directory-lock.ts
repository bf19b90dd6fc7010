import { randomUUID } from 'node:crypto';
import { link, mkdir, mkdtemp, open, readdir, rm, rmdir, stat, statfs, symlink } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join, resolve as absolutePath } from 'node:path';
import { errorMessage } from '../runtime/errors.js';
import { holdAbstractName } from './abstract-socket.js';
import { lacksDescriptors, whenDescriptorsAllow } from './descriptors.js';
import { directoryMode, UnusableDirectory } from './directory.js';
import { codeOf } from './disk.js';
import { flock } from './flock.js';

/** Another process, or this one, already holds the lock of the directory. */
export class DirectoryInUse extends Error {
  readonly code = 'SYNOD_DIRECTORY_IN_USE';

  constructor(readonly directory: string) {
    super(
      `the data directory ${directory} is in use by another process. Stop that process first, or specify another directory`,
    );
    this.name = 'DirectoryInUse';
  }
}

/** Exclusive use of a directory. The lock ends with the process, also after a crash. */
export interface DirectoryLock {
  release(): Promise<void>;
}

interface FileIdentity {
  readonly dev: bigint;
  readonly ino: bigint;
}

/** FUSE serves local file systems as well as shared ones, and only the operator knows which kind this is. */
export const allowFuseVariable = 'SYNOD_ALLOW_FUSE';

/** Subdirectory for the lock. `Disk` lists only files, so it does not see it. */
export const lockFolder = 'lock';

/**
 * Locks an existing directory for this process. The lock excludes all processes of the machine, also those in other
 * containers. It does not keep the event loop alive.
 *
 * The owner listens on a Unix socket in the directory. The kernel finds a socket by its inode, in every namespace and through
 * every mount, and refuses connections as soon as the owner has ended.
 * @param fileSystemOf replaced by tests
 * @throws DirectoryInUse
 * @throws UnusableDirectory if the file system is shared with other machines, whose sockets this kernel does not find
 */
export async function lockDirectory(
  directory: string,
  fileSystemOf: (path: string) => Promise<{ readonly type: number }> = statfs,
): Promise<DirectoryLock> {
  const shared = sharedFileSystems.get((await fileSystemOf(directory)).type);
  const isAllowed = shared === 'FUSE' && process.env[allowFuseVariable] === '1';
  if (shared !== undefined && !isAllowed) throw sharedDirectory(directory, shared);
  try {
    const parts = await whenDescriptorsAllow(() => takeLock(directory));
    return { release: () => releaseAll(parts) };
  } catch (error) {
    if (error instanceof DirectoryInUse) throw error;
    throw new UnusableDirectory(directory, `cannot be locked: ${errorMessage(error)}`, error);
  }
}

/**
 * A weaker lock, which leaves no file and works on any file system. On Linux, it excludes the processes of one network namespace
 * that have the same purpose. On macOS, it excludes all processes. Other systems have no such lock.
 * @param identity of the directory, if the caller has it
 * @throws DirectoryInUse
 */
export async function lockLocally(
  directory: string,
  purpose: string,
  identity?: FileIdentity,
): Promise<DirectoryLock | undefined> {
  if (process.platform !== 'linux') return holdFlock(directory, directory);
  return holdAbstractSocket(directory, `synod-${purpose}`, identity);
}

/** Removes the lock of a directory whose files have moved. The caller holds it. Files of other programs stay, with their folder. */
export async function removeLock(directory: string): Promise<void> {
  const folder = join(directory, lockFolder);
  for (const number of await numbersIn(folder)) await rm(join(folder, String(number)), { force: true });
  await rmdir(folder).catch(() => undefined);
}

/** File systems that several kernels can use at the same time, by the type that statfs reports on Linux. */
const sharedFileSystems: ReadonlyMap<number, string> = new Map([
  [0x6969, 'NFS'],
  [0x517b, 'SMB'],
  [0xfe534d42, 'SMB'],
  [0xff534d42, 'CIFS'],
  [0x01021997, '9p'],
  [0x65735546, 'FUSE'],
  [0x00c36400, 'Ceph'],
  [0x0bd00bd0, 'Lustre'],
  [0x01161970, 'GFS2'],
  [0x7461636f, 'OCFS2'],
  [0x786f4256, 'vboxsf'],
]);

const sharedDirectory = (directory: string, fileSystem: string): UnusableDirectory =>
  new UnusableDirectory(
    directory,
    `is on a file system that may be shared with other machines (${fileSystem}), so it cannot be locked. Use a directory on a ` +
      'local disk (in a container, a volume on a local disk). To move a replica, stop it and copy its whole directory' +
      (fileSystem === 'FUSE'
        ? `. If no other machine uses this file system, set ${allowFuseVariable}=1`
        : ''),
    undefined,
  );

/** Returns the parts of the lock. @throws DirectoryInUse */
async function takeLock(directory: string): Promise<readonly DirectoryLock[]> {
  await mkdir(join(directory, lockFolder), { recursive: true, mode: directoryMode });
  const { path: folder, close } = await shortPathTo(join(directory, lockFolder));
  const draft = join(folder, randomUUID());
  const parts: DirectoryLock[] = [];
  try {
    // On macOS, a socket also refuses connections while its backlog is full, so a stopped owner would seem to have ended.
    const folderLock = await holdFlock(directory, join(directory, lockFolder));
    if (folderLock !== undefined) parts.push(folderLock);
    parts.push(await listenAt(draft));
    if (!(await becomeHighest(folder, draft))) throw new DirectoryInUse(directory);
    // This socket has no file, so it still excludes a second process if an operator removes the folder as a stale lock.
    if (process.platform === 'linux') parts.push(await holdAbstractSocket(directory, 'synod'));
    return parts;
  } catch (error) {
    await releaseAll(parts);
    throw error;
  } finally {
    await rm(draft, { force: true });
    await close();
  }
}

/** The address of a socket has at most 103 bytes on macOS, of which a slash and a UUID take 37. */
const folderLimitBytes = 66;

/** Returns a path to a folder that is short enough for the address of a socket in it, and is valid until `close`. */
async function shortPathTo(folder: string): Promise<{ path: string; close: () => Promise<void> }> {
  if (process.platform === 'linux') {
    const handle = await open(folder, 'r');
    return { path: `/proc/self/fd/${handle.fd}`, close: () => handle.close() };
  }
  if (Buffer.byteLength(folder) <= folderLimitBytes) return { path: folder, close: () => Promise.resolve() };
  // TMPDIR is itself too long on macOS.
  const temporary = await mkdtemp('/tmp/synod-');
  const path = join(temporary, lockFolder);
  await symlink(absolutePath(folder), path);
  return { path, close: () => rm(temporary, { recursive: true }) };
}

/**
 * The socket with the highest number is the lock. A process that finds no owner behind it gives its own socket the next
 * number, which only one process can do. The highest number is never removed: if numbers were reused, a process with an old
 * listing could take a lock that is held. Returns false if the lock has an owner.
 */
async function becomeHighest(folder: string, socket: string): Promise<boolean> {
  for (;;) {
    const highest = Math.max(0, ...(await numbersIn(folder)));
    if (highest > 0 && (await hasListener(join(folder, String(highest))))) return false;
    const number = highest + 1;
    if (!(await linkUnlessTaken(socket, join(folder, String(number))))) continue;
    const others = (await numbersIn(folder)).filter((other) => other !== number);
    const isHighest = others.every((other) => other < number);
    for (const obsolete of isHighest ? others : [number]) {
      await rm(join(folder, String(obsolete)), { force: true });
    }
    if (isHighest) return true;
  }
}

async function numbersIn(folder: string): Promise<number[]> {
  const names = await readdir(folder);
  return names.filter((name) => /^[0-9]{1,15}$/.test(name)).map(Number);
}

async function linkUnlessTaken(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to);
    return true;
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw error;
    return false;
  }
}

/** Holds a socket without a file, which is named after device and inode. @throws DirectoryInUse */
async function holdAbstractSocket(
  directory: string,
  name: string,
  identity?: FileIdentity,
): Promise<DirectoryLock> {
  const { dev, ino } = identity ?? (await stat(directory, { bigint: true }));
  try {
    return await holdAbstractName(`${name}-${dev}-${ino}`);
  } catch (error) {
    throw codeOf(error) === 'EADDRINUSE' ? new DirectoryInUse(directory) : error;
  }
}

/** @throws DirectoryInUse */
async function holdFlock(directory: string, path: string): Promise<DirectoryLock | undefined> {
  try {
    return await flock(path);
  } catch (error) {
    throw codeOf(error) === 'EAGAIN' ? new DirectoryInUse(directory) : error;
  }
}

async function listenAt(path: string): Promise<DirectoryLock> {
  const server = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    // A process of another user must be able to connect, or it could not distinguish a dead owner from a living one.
    server.listen({ path, exclusive: true, writableAll: true }, resolve);
  });
  server.unref();
  return { release: () => new Promise((resolve) => server.close(() => resolve())) };
}

/**
 * The socket in the folder keeps the inode of a removed directory. The abstract name must end before it, or it would exclude a new
 * directory that gets the same inode number.
 */
async function releaseAll(parts: readonly DirectoryLock[]): Promise<void> {
  for (const part of parts.toReversed()) await part.release();
}

/** Whether a process listens on a socket. An error that proves no end, such as a full backlog, counts as a listener. */
function hasListener(path: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', (error) => {
      if (lacksDescriptors(error)) reject(error);
      const hasEnded = ['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'].some((code) => code === codeOf(error));
      resolve(!hasEnded);
    });
  });
}
