// Maintenance of a data directory whose replica is stopped. Both operations hold its lock, and apply the decided slots of its log as
// a start would. Neither writes to the log, so the promises and votes stay as they are.

import { lchown, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { hashKeys } from '../api/etcd/maintenance.js';
import { requireRevision } from '../etcd-data/hash.js';
import type { KeysHash } from '../etcd-data/messages.js';
import { realClock } from '../nodejs/clock.js';
import { nodeDisk, readOnlyDisk } from '../nodejs/disk.js';
import { DirectoryMismatch, identityFile, storedIdentity } from '../replica/directory/identity.js';
import { salvageState } from '../replica/directory/salvage.js';
import { StateKeeper } from '../replica/state-file/keeper.js';
import { silentLogger, type Logger } from '../runtime/logger.js';
import type { KeyValueStateMachine } from '../state/machine.js';
import { ReadView } from '../state/reads/read-view.js';
import type { Disk } from '../storage/disk.js';
import { StateFiles } from '../storage/state-files.js';
import { lockUnlessReadOnly } from '../backup/save-directory.js';
import { engineNamed } from '../bootstrap/engines.js';
import { findState, lockFiles, ReplicaFiles } from '../bootstrap/layout.js';
import { SnapshotError } from '../backup/restore/errors.js';
import { fittingStateMemoryBytes } from '../bootstrap/scratch-state.js';

/** Sizes of the state file. */
export interface Defragmented {
  readonly beforeBytes: number;
  readonly afterBytes: number;
}

/**
 * Returns what `HashKV` would return at the running replica. @param revision 0 for the latest
 * @throws DirectoryInUse, DirectoryMismatch, UnusableDirectory, StorageDamage, SnapshotError, MissingRevision
 */
export async function hashDirectory(
  dataDirectory: string,
  revision: number,
  signal: AbortSignal,
): Promise<KeysHash> {
  await requireReplica(dataDirectory);
  const { lock } = await lockFiles(dataDirectory, 'plain', lockUnlessReadOnly);
  try {
    const path = await findState(dataDirectory, 'plain');
    return await withState(path, readOnlyDisk(path), (state) => {
      state.ensureRevisions();
      const view = new ReadView(state, realClock);
      view.signal = signal;
      requireRevision(revision, view);
      return hashKeys(view, revision);
    });
  } finally {
    await lock?.release();
  }
}

/**
 * Runs the defragmentation of a running replica, which replaces the state file only by a complete and durable copy.
 * @param trace called at named points; tests crash the process there
 * @returns undefined if the replica has no state file
 * @throws DirectoryInUse, DirectoryMismatch, UnusableDirectory, StorageDamage, StorageFailure, SnapshotError, NoSpaceError
 */
export async function defragmentDirectory(
  dataDirectory: string,
  signal: AbortSignal,
  trace?: (event: string) => void,
): Promise<Defragmented | undefined> {
  await requireReplica(dataDirectory);
  const locked = await ReplicaFiles.open(dataDirectory, 'plain');
  try {
    const { path } = locked;
    const defragment = async (
      state: KeyValueStateMachine,
      files: StateFiles,
    ): Promise<Defragmented | undefined> => {
      if (files.current === undefined) return undefined;
      const { size: beforeBytes } = await stat(join(path, files.current.name));
      // The copy of an interrupted run would take the space for this one.
      await files.removeUnused();
      signal.throwIfAborted();
      const keeper = new StateKeeper({
        state,
        files,
        memoryBytes: fittingStateMemoryBytes(),
        clock: realClock,
      });
      signal.addEventListener('abort', () => void keeper.close(), { once: true });
      await keeper.defragment();
      const { size: afterBytes } = await stat(join(path, files.current.name));
      return { beforeBytes, afterBytes };
    };
    return await withState(path, await diskKeepingOwner(path), defragment, trace);
  } finally {
    await locked.release();
  }
}

/** This precedes the lock, which would leave its folder in a directory of another program. @throws DirectoryMismatch */
async function requireReplica(dataDirectory: string): Promise<void> {
  const identity = await storedIdentity(readOnlyDisk(await findState(dataDirectory, 'plain')));
  if (identity?.phase !== 'born')
    throw new DirectoryMismatch(`${dataDirectory} is not the data directory of a replica of Synod`);
}

/** Loads the state of a locked directory, with its state files on `disk`. @throws SnapshotError if anything is damaged */
async function withState<Value>(
  path: string,
  disk: Disk,
  use: (state: KeyValueStateMachine, files: StateFiles) => Promise<Value>,
  trace?: (event: string) => void,
): Promise<Value> {
  const files = new StateFiles(disk, await disk.list(), trace);
  // A damaged snapshot is only logged, and would otherwise look like an older state.
  const logged: string[] = [];
  const logger: Logger = { ...silentLogger, error: (_event, message) => void logged.push(message) };
  try {
    const { state, problems } = await salvageState(readOnlyDisk(path), engineNamed, logger, files);
    const [problem] = [...problems, ...logged];
    if (problem !== undefined)
      throw new SnapshotError(`${path} needs repair: ${problem}. Start the replica, and see its log`);
    return await use(state, files);
  } finally {
    await files.close();
  }
}

/** The replica could not open a file that root has created, so a new file gets the replica's owner before it gets its final name. */
async function diskKeepingOwner(path: string): Promise<Disk> {
  const disk = nodeDisk(path);
  const { uid, gid } = await stat(join(path, identityFile));
  if (process.geteuid?.() !== 0) return disk;
  return {
    ...disk,
    rename: async (from, to) => {
      await lchown(join(path, from), uid, gid);
      await disk.rename(from, to);
    },
  };
}
