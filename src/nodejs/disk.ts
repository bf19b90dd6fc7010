import { constants, write as writeToDescriptor } from 'node:fs';
import { open, readdir, rename, rm, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { isDiskFull } from '../runtime/errors.js';
import { NoSpaceError, type Disk, type DiskFile } from '../storage/disk.js';
import { whenDescriptorsAllow } from './descriptors.js';
import { diskSpace } from './disk-space.js';
import { loadProblem } from './lmdb/database.js';
import { openLmdbTable } from './lmdb/table.js';

/** The code of a system error, such as `ENOENT`. */
export const codeOf = (error: unknown): unknown =>
  error instanceof Error && 'code' in error ? error.code : undefined;

const translated = (file: string, error: Error): Error =>
  isDiskFull(error) ? Object.assign(new NoSpaceError(file), { cause: error }) : error;

async function orNoSpaceError<Result>(file: string, act: () => Promise<Result>): Promise<Result> {
  try {
    return await act();
  } catch (error) {
    throw error instanceof Error ? translated(file, error) : error;
  }
}

const settled = Promise.resolve();

/** @param usesDsync the file was opened with `O_DSYNC`, so only `truncate` leaves something to sync */
function fileOver(handle: FileHandle, path: string, usesDsync: boolean): DiskFile {
  let runningWrites = 0;
  let onWritesEnded: (() => void) | undefined;
  let writesEnded: Promise<void> | undefined;
  // `FileHandle.write` would add several promises to each frame of the log.
  const write = (offset: number, bytes: Uint8Array): Promise<void> =>
    new Promise((resolve, reject) => {
      writeToDescriptor(handle.fd, bytes, 0, bytes.length, offset, (error, written) => {
        if (error !== null) reject(translated(path, error));
        else resolve(written < bytes.length ? write(offset + written, bytes.subarray(written)) : undefined);
        runningWrites -= 1;
        if (runningWrites === 0) onWritesEnded?.();
      });
      runningWrites += 1;
    });
  return {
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
    write,
    // ENOSPC from fdatasync is a failed sync, not a refused write, so it is not converted to NoSpaceError (R15).
    datasync: () => (usesDsync ? settled : handle.datasync()),
    size: async () => (await handle.stat()).size,
    truncate: async (length) => {
      await orNoSpaceError(path, () => handle.truncate(length));
      if (usesDsync) await handle.datasync();
    },
    close: async () => {
      // A running write could otherwise reach the next file that gets the descriptor.
      if (runningWrites > 0) await (writesEnded ??= new Promise((resolve) => (onWritesEnded = resolve)));
      await handle.close();
    },
  };
}

/** Mode of new files: only the user of the replica may read what clients store. */
export const fileMode = 0o600;

/** The Finder of macOS creates this file in folders that it shows. */
export const finderFile = '.DS_Store';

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
      return fileOver(handle, path, usesDsync);
    },
    rename: (from, to) => rename(join(directory, from), join(directory, to)),
    remove: (name) => rm(join(directory, name)),
    list: async () => {
      const entries = await whenDescriptorsAllow(() => readdir(directory, { withFileTypes: true }));
      return entries
        .filter((entry) => entry.isFile() && entry.name !== finderFile)
        .map((entry) => entry.name)
        .sort();
    },
    syncDirectory: () => syncNodeDirectory(directory),
    freeBytes: () =>
      diskSpace(directory).then(
        ({ freeBytes }) => freeBytes,
        () => 0,
      ),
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
