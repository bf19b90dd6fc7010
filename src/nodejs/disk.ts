import { constants } from 'node:fs';
import { open, readdir, rename, rm, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { NoSpaceError, type Disk, type DiskFile } from '../storage/disk.js';
import { whenDescriptorsAllow } from './descriptors.js';
import { loadProblem } from './lmdb/database.js';
import { openLmdbTable } from './lmdb/table.js';

/** The code of a system error, such as `ENOENT`. */
export const codeOf = (error: unknown): unknown =>
  error instanceof Error && 'code' in error ? error.code : undefined;

/** Whether the disk or the user's quota is full. */
export const isDiskFull = (error: unknown): boolean =>
  ['ENOSPC', 'EDQUOT'].some((code) => code === codeOf(error));

async function orNoSpaceError<Result>(file: string, act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    throw isDiskFull(error) ? Object.assign(new NoSpaceError(file), { cause: error }) : error;
  }
}

const fileOver = (handle: FileHandle, path: string): DiskFile => ({
  read: async (offset, length) => {
    const bytes = new Uint8Array(length);
    let filled = 0;
    while (filled < length) {
      const { bytesRead } = await handle.read(bytes, filled, length - filled, offset + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
    return bytes.subarray(0, filled);
  },
  write: (offset, bytes) =>
    orNoSpaceError(path, async () => {
      let written = 0;
      while (written < bytes.length) {
        const { bytesWritten } = await handle.write(bytes, written, bytes.length - written, offset + written);
        written += bytesWritten;
      }
    }),
  // ENOSPC from fdatasync is a failed sync, not a refused write, so it is not converted to NoSpaceError (R15).
  datasync: () => handle.datasync(),
  size: async () => (await handle.stat()).size,
  truncate: (length) => orNoSpaceError(path, () => handle.truncate(length)),
  close: () => handle.close(),
});

/** A file opened with `O_DSYNC`: only `truncate` leaves something to sync. */
const withSyncedWrites = (file: DiskFile): DiskFile => ({
  ...file,
  datasync: () => Promise.resolve(),
  truncate: async (length) => {
    await file.truncate(length);
    await file.datasync();
  },
});

/** Mode of new files: only the user of the replica may read what clients store. */
export const fileMode = 0o600;

/** Makes creations, renames and removals of files in a directory durable. */
export async function syncNodeDirectory(path: string): Promise<void> {
  const handle = await whenDescriptorsAllow(() => open(path, 'r'));
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** The files of an existing directory. */
export function nodeDisk(directory: string, access = constants.O_RDWR): Disk {
  return {
    open: async (name, { create = false, syncsEachWrite = false } = {}) => {
      const path = join(directory, name);
      // O_APPEND would ignore the write offsets.
      // A link of another user could lead the writes of a new file elsewhere.
      if (create) await rm(path, { force: true });
      const creation = create ? constants.O_CREAT | constants.O_EXCL : 0;
      // On macOS, O_DSYNC leaves the data in the cache of the drive. `datasync` flushes it there, with F_FULLFSYNC.
      const usesDsync = syncsEachWrite && process.platform === 'linux';
      const flags = access | creation | (usesDsync ? constants.O_DSYNC : 0);
      const handle = await orNoSpaceError(path, () =>
        whenDescriptorsAllow(() => open(path, flags, fileMode)),
      );
      const file = fileOver(handle, path);
      return usesDsync ? withSyncedWrites(file) : file;
    },
    rename: (from, to) => rename(join(directory, from), join(directory, to)),
    remove: (name) => rm(join(directory, name)),
    list: async () => {
      const entries = await whenDescriptorsAllow(() => readdir(directory, { withFileTypes: true }));
      return entries
        .filter((entry) => entry.isFile())
        .map((entry) => entry.name)
        .sort();
    },
    syncDirectory: () => syncNodeDirectory(directory),
    ...(loadProblem() === undefined && {
      openTable: (name, options) =>
        orNoSpaceError(join(directory, name), () =>
          openLmdbTable(join(directory, name), { ...options, readOnly: access === constants.O_RDONLY }),
        ),
    }),
  };
}

/** The files of a directory that stays as it is, also on a read-only mount. Removals have no effect. */
export const readOnlyDisk = (directory: string): Disk => ({
  ...nodeDisk(directory, constants.O_RDONLY),
  remove: () => Promise.resolve(),
});
