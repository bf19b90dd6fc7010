// Where a data directory keeps the files of its replica. `synod serve` puts them at the top. etcd's runbooks take `member/` for
// the state, and remove, copy and replace it, so `synod etcd` keeps them there, and ignores what lies beside it.
//
// The files change their place in three steps: a temporary directory gets a hard link to each of them, one rename publishes it, and
// the old names are removed. After a crash at any point, one place has all the files, and its content alone shows which.

import { link, mkdir, readdir, rename, rm, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { whenDescriptorsAllow } from '../nodejs/descriptors.js';
import { directoryMode, excludeEtcd, openDirectory, unusableDirectory } from '../nodejs/directory.js';
import {
  DirectoryInUse,
  lockDirectory,
  lockFolder,
  removeLock,
  type DirectoryLock,
} from '../nodejs/directory-lock.js';
import { codeOf, nodeDisk, syncNodeDirectory } from '../nodejs/disk.js';
import {
  DirectoryMismatch,
  identityFile,
  incompleteRestore,
  restoreMarker,
} from '../replica/directory/identity.js';
import type { Disk } from '../storage/disk.js';
import { wrapErrors } from '../storage/file-operations.js';
import { scratchPrefix } from './scratch-state.js';

/** `etcd` moves the files below `member/`. `plain` creates them at the top, and leaves them where it finds them. */
export type Layout = 'plain' | 'etcd';

export const memberFolder = 'member';
/** The complete files of a new cluster, until they have replaced those beside this folder. */
const successorFolder = 'new-cluster';
/** Begins the name of a folder with the files that a new cluster has replaced. */
const replacedPrefix = 'before-';
// These are deleted without a look at their content, so they have names that an operator would not choose.
const memberDraft = '.synod-member.tmp';
const successorDraft = '.synod-new-cluster.tmp';

/** The names of docs/internals/storage-format.md, with their suffixes. */
export const isReplicaFile = (name: string): boolean =>
  /^(identity|restore-incomplete|suspect|forced|upgrade|log-\d{10}\.segment|reserve-\d+|backlog-\d+|snapshot-\d{16}|state-\d{16})(\.\d+)?(\.tmp)?(-lock|\.damaged)?$/.test(
    name,
  );

/** The restore of release 0.5.0 had no marker, and left only its scratch folder. */
const isBeingRestored = (names: readonly string[]): boolean =>
  names.includes(restoreMarker) ||
  (!names.includes(identityFile) && names.some((name) => name.startsWith(scratchPrefix)));

const isEtcdFolder = (name: string): boolean => name === 'snap' || name === 'wal';

/** A missing directory has no names. @throws UnusableDirectory */
async function namesIn(directory: string): Promise<string[]> {
  try {
    return await whenDescriptorsAllow(() => readdir(directory));
  } catch (error) {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR') return [];
    throw unusableDirectory(directory, error);
  }
}

/** @throws UnusableDirectory */
export const hasEtcdMember = async (dataDirectory: string): Promise<boolean> =>
  (await namesIn(join(dataDirectory, memberFolder))).some(isEtcdFolder);

/** With the identity first: files without one are never taken for a state. */
const replicaFilesIn = async (directory: string): Promise<string[]> =>
  (await namesIn(directory))
    .filter(isReplicaFile)
    .sort((one, other) => Number(other === identityFile) - Number(one === identityFile));

/** Whether a file at the top is also below `member/`. Only an interrupted move leaves one file with both names. */
async function isMoved(dataDirectory: string, name: string): Promise<boolean> {
  const inodeIn = (directory: string): Promise<string | undefined> =>
    stat(join(directory, name), { bigint: true }).then(
      ({ dev, ino }) => `${dev}-${ino}`,
      (error: unknown) => {
        if (codeOf(error) === 'ENOENT') return undefined;
        throw unusableDirectory(directory, error);
      },
    );
  const below = await inodeIn(join(dataDirectory, memberFolder));
  return below !== undefined && below === (await inodeIn(dataDirectory));
}

/**
 * Returns the directory that has the files of the replica: the data directory or its `member/`. Changes nothing.
 * @throws DirectoryMismatch, UnusableDirectory
 */
export async function findFiles(dataDirectory: string, layout: Layout): Promise<string> {
  const member = join(dataDirectory, memberFolder);
  const top = await namesIn(dataDirectory);
  const below = top.includes(memberFolder) ? await namesIn(member) : [];
  if (isBeingRestored([...top, ...below])) throw incompleteRestore(dataDirectory);
  if (!top.includes(memberFolder)) return dataDirectory;
  const hasEtcdData = layout === 'etcd' && below.some(isEtcdFolder);
  // etcd ignores the files of Synod and starts without keys, so an import would replace the data by an empty store.
  if (hasEtcdData && [...top, ...below].includes(identityFile))
    throw new DirectoryMismatch(
      `${dataDirectory} holds the data of both Synod and etcd, because one was started on the directory of the other. ` +
        `To use Synod's data, move snap and wal out of ${member}. To use etcd's, restore a snapshot of that etcd into a new directory`,
    );
  if (hasEtcdData)
    throw new DirectoryMismatch(
      `${dataDirectory} holds the data of etcd, which must be imported. Save a snapshot with etcdctl, move ${member} aside, and run ` +
        '`synod etcdutl snapshot restore` with that file; or start with another --data-dir, and run `synod migrate`',
    );
  const hasState = below.some((name) => isReplicaFile(name) || name === successorFolder);
  if (top.includes(identityFile)) {
    if (!hasState) return dataDirectory;
    if (await isMoved(dataDirectory, identityFile)) return member;
    throw new DirectoryMismatch(
      `${dataDirectory} holds two states: one in ${member}, and one beside it, where earlier releases and \`synod serve\` keep ` +
        `theirs. To use ${member}, move identity, log-*, reserve-*, snapshot-* and state-* out of ${dataDirectory}. ` +
        `To use these files, move ${member} out of it`,
    );
  }
  if (hasState || below.includes(lockFolder)) return member;
  return layout === 'etcd' && !top.some(isReplicaFile) ? member : dataDirectory;
}

/** As `findFiles`, for a caller that only reads, and so cannot complete an interrupted replacement. */
export async function findState(dataDirectory: string, layout: Layout): Promise<string> {
  const files = await findFiles(dataDirectory, layout);
  return (await namesIn(files)).includes(successorFolder) ? join(files, successorFolder) : files;
}

/** Returns the place for a restored member. @throws DirectoryMismatch if there is a state beside it; UnusableDirectory */
export async function newMemberDirectory(dataDirectory: string): Promise<string> {
  const [found] = await replicaFilesIn(dataDirectory);
  if (found === undefined) return join(dataDirectory, memberFolder);
  throw new DirectoryMismatch(
    `${dataDirectory} is not empty: it has the files of a replica, such as ${found}. Choose an empty or new directory`,
  );
}

/** Finds the files, and locks their directory with `lock`. @throws DirectoryInUse, and as `findFiles` */
export async function lockFiles<Lock extends DirectoryLock | undefined>(
  dataDirectory: string,
  layout: Layout,
  lock: (directory: string) => Promise<Lock>,
): Promise<{ readonly path: string; readonly lock: Lock }> {
  const path = await findFiles(dataDirectory, layout);
  const held = await lock(path);
  try {
    // The lock at the top does not exclude a process that has just moved the files.
    if ((await findFiles(dataDirectory, layout)) !== path) throw new DirectoryInUse(dataDirectory);
    return { path, lock: held };
  } catch (error) {
    await held?.release();
    throw error;
  }
}

const removeFolder = (path: string): Promise<void> => rm(path, { recursive: true, force: true });

/** The files of a replica, locked by this process. */
export class ReplicaFiles {
  #path: string;
  readonly #locks: DirectoryLock[];

  private constructor(
    private readonly dataDirectory: string,
    private readonly layout: Layout,
    { path, lock }: { readonly path: string; readonly lock: DirectoryLock },
    private readonly trace: (event: string) => void,
  ) {
    this.#path = path;
    this.#locks = [lock];
  }

  /**
   * Creates the directory if it is missing, locks it, and completes what a crash has interrupted.
   * @param trace called after each step that changes the place of a file
   * @throws DirectoryMismatch, DirectoryInUse, UnusableDirectory, StorageFailure
   */
  static async open(
    dataDirectory: string,
    layout: Layout,
    trace: (event: string) => void = () => undefined,
  ): Promise<ReplicaFiles> {
    const locked = await lockFiles(dataDirectory, layout, async (path) => {
      await openDirectory(path);
      return lockDirectory(path);
    });
    const files = new ReplicaFiles(dataDirectory, layout, locked, trace);
    try {
      await wrapErrors(`the recovery of ${dataDirectory}`, () => files.#recover());
      if (files.path !== dataDirectory) await excludeEtcd(files.path);
      return files;
    } catch (error) {
      await files.release();
      throw error;
    }
  }

  get path(): string {
    return this.#path;
  }

  /** Whether the files belong below `member/`, and are not there yet. */
  get awaitsMove(): boolean {
    return this.layout === 'etcd' && this.#path === this.dataDirectory;
  }

  /** The files at their present place. Beside `member/`, other programs may keep theirs. */
  get disk(): Disk {
    const disk = nodeDisk(resolve(this.#path));
    return this.awaitsMove ? { ...disk, list: async () => (await disk.list()).filter(isReplicaFile) } : disk;
  }

  /** Whether the data directory has files of etcd too, which only the layout `plain` tolerates, and not at a first start. */
  hasEtcdData(): Promise<boolean> {
    return hasEtcdMember(this.dataDirectory);
  }

  async release(): Promise<void> {
    await Promise.all(this.#locks.map((lock) => lock.release()));
  }

  /**
   * Moves the files below `member/`, if they belong there. No file may be open.
   * @throws UnusableDirectory if they are still usable at the top; StorageFailure if the replica must stop
   */
  async moveBelowMember(): Promise<void> {
    const { dataDirectory } = this;
    if (!this.awaitsMove) return;
    try {
      await this.#publishMember();
    } catch (error) {
      throw unusableDirectory(dataDirectory, error);
    }
    this.#path = join(dataDirectory, memberFolder);
    await wrapErrors(`the move to ${this.#path}`, async () => {
      await syncNodeDirectory(dataDirectory);
      await this.#removeOldNames();
      await removeLock(dataDirectory);
    });
  }

  /**
   * Replaces the files by those of a new cluster, and returns the folder that keeps the old ones. No file may be open.
   * @param create fills the new directory `target`, and returns the cluster id. It may leave files in `scratch`.
   */
  async replace(create: (target: string, scratch: string) => Promise<string>): Promise<string> {
    const draft = join(this.#path, successorDraft);
    const target = join(draft, successorFolder);
    try {
      await mkdir(draft, { mode: directoryMode });
      const replaced = replacedPrefix + (await create(target, draft));
      await mkdir(join(target, replaced), { mode: directoryMode });
      await this.#linkFiles(this.#path, join(target, replaced));
      await syncNodeDirectory(target);
      await this.moveBelowMember();
      await rename(target, join(this.#path, successorFolder));
      this.trace('successor-published');
      await removeFolder(draft);
      await this.#installSuccessor();
      return join(this.#path, replaced);
    } finally {
      await removeFolder(draft);
    }
  }

  async #recover(): Promise<void> {
    const { dataDirectory } = this;
    await removeFolder(join(dataDirectory, memberDraft));
    for (const parent of [dataDirectory, this.#path]) await removeFolder(join(parent, successorDraft));
    if (this.#path !== dataDirectory) await this.#removeOldNames();
    if ((await namesIn(this.#path)).includes(successorFolder)) await this.#installSuccessor();
  }

  async #publishMember(): Promise<void> {
    const draft = join(this.dataDirectory, memberDraft);
    let lock: DirectoryLock | undefined;
    try {
      await mkdir(draft, { mode: directoryMode });
      // The lock moves with its directory, so `member/` is never without one.
      lock = await lockDirectory(draft);
      await excludeEtcd(draft);
      await this.#linkFiles(this.dataDirectory, draft);
      await rename(draft, join(this.dataDirectory, memberFolder));
    } catch (error) {
      await lock?.release();
      // The links would keep the space of files that the replica removes.
      await removeFolder(draft);
      throw error;
    }
    this.#locks.push(lock);
    this.trace('member-published');
  }

  /** The entry of `member/` must be durable. */
  async #removeOldNames(): Promise<void> {
    const { dataDirectory } = this;
    for (const name of await replicaFilesIn(dataDirectory))
      if (await isMoved(dataDirectory, name)) await this.#removeFile(dataDirectory, name);
  }

  /** Can be repeated after a crash, because the successor keeps all its files until the last step. */
  async #installSuccessor(): Promise<void> {
    const path = this.#path;
    const successor = join(path, successorFolder);
    await syncNodeDirectory(path);
    for (const name of await namesIn(successor))
      if (name.startsWith(replacedPrefix)) await rename(join(successor, name), join(path, name));
    for (const name of await replicaFilesIn(path)) await this.#removeFile(path, name);
    await this.#linkFiles(successor, path);
    await rename(successor, join(path, successorDraft));
    await syncNodeDirectory(path);
    this.trace('successor-installed');
    await removeFolder(join(path, successorDraft));
  }

  async #linkFiles(from: string, to: string): Promise<void> {
    for (const name of (await replicaFilesIn(from)).reverse()) {
      await link(join(from, name), join(to, name));
      this.trace('file-linked');
    }
    await syncNodeDirectory(to);
  }

  async #removeFile(directory: string, name: string): Promise<void> {
    await rm(join(directory, name));
    await syncNodeDirectory(directory);
    this.trace('file-unlinked');
  }
}
