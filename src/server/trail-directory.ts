import { constants } from 'node:fs';
import { join, resolve } from 'node:path';
import { roomIn, type DataPlace } from '../nodejs/data-reserve.js';
import { whenDescriptorsAllow } from '../nodejs/descriptors.js';
import { DirectoryInUse, lockLocally, type DirectoryLock } from '../nodejs/directory-lock.js';
import { directoryMode } from '../nodejs/directory.js';
import { codeOf, fileMode } from '../nodejs/disk.js';
import { FileThread, type ThreadFile } from '../nodejs/file-thread.js';
import type { Disk, DiskFile } from '../storage/disk.js';

/** Set-group-ID, and reading by the group. Unlike the second alone, no default of `mkdir` sets both. */
const sharedDirectoryBits = 0o2040;
const sharedFileMode = 0o640;

/**
 * The trail only appends. With `O_APPEND`, a write after another program has emptied the file leaves no zeros before it, and does not
 * restore the size by which the writer notices the loss.
 */
async function appendedFile(file: ThreadFile): Promise<DiskFile> {
  // The offset that follows the written bytes. The repetition of a write that has failed halfway continues there.
  let end = (await file.stat()).size;
  return {
    read: async (offset, length) => {
      const bytes = Buffer.allocUnsafe(length);
      return bytes.subarray(0, (await file.read(bytes, 0, length, offset)).bytesRead);
    },
    write: async (offset, bytes) => {
      end = Math.max(end, offset);
      while (end < offset + bytes.length)
        end += (await file.write(bytes, end - offset, offset + bytes.length - end, null)).bytesWritten;
    },
    datasync: () => file.datasync(),
    size: async () => (await file.stat()).size,
    truncate: async (length) => {
      await file.truncate(length);
      end = length;
    },
    close: () => file.close(),
  };
}

/** The directory of a trail. It is created and locked when the trail first lists it, so no problem with it keeps a replica from starting. */
export class TrailDirectory {
  readonly #path: string;
  readonly #thread = new FileThread();
  #lock: DirectoryLock | undefined;
  #isPrepared = false;
  #isReleased = false;

  constructor(
    path: string,
    private readonly data: () => DataPlace | undefined,
  ) {
    this.#path = resolve(path);
  }

  readonly disk: Disk = {
    open: (name, { create = false } = {}) => this.#open(join(this.#path, name), create),
    rename: (from, to) => this.#thread.rename(join(this.#path, from), join(this.#path, to)),
    remove: (name) => this.#thread.rm(join(this.#path, name), { force: true }),
    list: async () => {
      await this.#prepare();
      return (await this.#thread.readdir(this.#path)).sort();
    },
    syncDirectory: async () => {
      const directory = await this.#thread.open(this.#path);
      await directory.sync().finally(() => directory.close());
    },
  };

  /** Returns 0 for a missing file. Creates the directory again if that was removed too. */
  readonly sizeOf = async (name: string): Promise<number> => {
    try {
      return (await this.#thread.stat(join(this.#path, name))).size;
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error;
      await this.#prepare();
      return 0;
    }
  };

  readonly spareBytes = async (): Promise<number> =>
    (await roomIn(this.#path, this.#thread, this.data())).spareBytes;

  async release(): Promise<void> {
    const lock = this.#lock;
    this.#lock = undefined;
    this.#isReleased = true;
    this.#thread.close();
    await lock?.release();
  }

  async #open(path: string, create: boolean): Promise<DiskFile> {
    const { O_RDWR, O_APPEND, O_CREAT, O_EXCL } = constants;
    // A link of another user could lead the writes of a new file elsewhere.
    if (create) await this.#thread.rm(path, { force: true });
    const flags = O_RDWR | O_APPEND | (create ? O_CREAT | O_EXCL : 0);
    const file = await whenDescriptorsAllow(() => this.#thread.open(path, flags, fileMode));
    try {
      // The mode of `open` would be subject to the umask. Some mounts have fixed modes, and must still get their records.
      if (create && (await this.#isSharedWithGroup()))
        await file.chmod(sharedFileMode).catch(() => undefined);
      return await appendedFile(file);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  async #isSharedWithGroup(): Promise<boolean> {
    const { mode } = await this.#thread.stat(this.#path);
    return (mode & sharedDirectoryBits) === sharedDirectoryBits;
  }

  async #prepare(): Promise<void> {
    const isNew = (await this.#thread.mkdir(this.#path, { mode: directoryMode })) !== undefined;
    if (this.#isPrepared && !isNew) return;
    this.#isPrepared = false;
    await this.#lock?.release();
    this.#lock = undefined;
    const identity = await this.#thread.stat(this.#path);
    this.#lock = await lockLocally(this.#path, 'trail', identity).catch((error: unknown) => {
      throw error instanceof DirectoryInUse
        ? new Error(`another replica writes its trail to ${this.#path}`)
        : error;
    });
    this.#isPrepared = true;
    if (this.#isReleased) await this.release();
  }
}
