import { InvalidSnapshot, UnsupportedSnapshot } from '../../state/chunks/format.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { Slot } from '../../replicated-log/ids.js';
import { isAllocationFailure } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logger.js';
import type { Clock } from '../../runtime/clock.js';
import { TableDamage } from '../../runtime/table.js';
import type { StateBuilder } from '../../state/snapshot/builder.js';
import { readState } from '../../state/snapshot/rest.js';
import { NoSpaceError } from '../../storage/disk.js';
import type { StateFile } from '../../storage/state-files.js';
import { StorageDamage, StorageFailure } from '../../storage/errors.js';
import type { Engine, EngineFactory, RecoveredEngine } from '../engine/engine.js';
import { defaultStateMemoryBytes, IncomingState } from '../state-file/incoming.js';
import type { DataDirectory } from './data-directory.js';

/** A replica's state recovered from its data directory. */
export interface RecoveredReplica<Recovered> {
  /** The engine's promises, votes and decisions. */
  readonly recovered: Recovered;
  /** The last slot included in the loaded snapshot; undefined if none was loaded. */
  readonly loadedThrough: Slot | undefined;
}

export interface RecoveryOptions {
  readonly directory: DataDirectory;
  /** Empty; the newest valid snapshot is loaded into it. */
  readonly state: KeyValueStateMachine;
  /** Delete the snapshots and fetch the state from a peer. */
  readonly rebuild: boolean;
  readonly memberCount: number;
  readonly logger: Logger;
  readonly stateMemoryBytes?: number | undefined;
  /** A snapshot above the limit is loaded into a new state file. Default: every snapshot is loaded into memory. */
  readonly largeSnapshots?: { readonly limitBytes: number; readonly clock: Clock } | undefined;
}

type EngineRecovery<Recovered extends RecoveredEngine> = Pick<
  EngineFactory<object, Recovered, Engine>,
  'recover'
>;

/**
 * Recovers a replica from its data directory. Votes and state are independent: if the snapshots are damaged but the log
 * is intact, the replica keeps its votes and fetches the state from a peer.
 * @throws StorageDamage if the replica cannot start safely, or has no peer to fetch the state from
 */
export async function recoverReplica<Recovered extends RecoveredEngine>(
  engine: EngineRecovery<Recovered>,
  options: RecoveryOptions,
): Promise<RecoveredReplica<Recovered>> {
  const { directory, rebuild, memberCount } = options;
  const { quarantine } = directory;
  if (quarantine.sinceSlot !== undefined && !rebuild) throw divergedError(quarantine.sinceSlot);
  if (rebuild && memberCount === 1) throw noPeerToFetchFrom();
  if (rebuild) await removeSnapshots(directory);
  const { loadedThrough, unusable, damage } = rebuild ? nothingLoaded : await loadNewestState(options);
  const recovered = engine.recover(directory.recovered, loadedThrough);
  if (recovered.missingThrough !== undefined && memberCount === 1) {
    throw (
      damage ??
      new StorageDamage(
        'snapshot',
        `none covers the slots through ${recovered.missingThrough}, and the log no longer holds all of them`,
      )
    );
  }
  // A listed snapshot allows the deletion of the segments it covers (R5), so damaged ones must be removed.
  for (const through of unusable) await directory.snapshots.remove(through);
  await directory.stateFiles.removeUnused();
  return { recovered, loadedThrough };
}

const noPeerToFetchFrom = (): StorageDamage =>
  new StorageDamage('state', 'a replica without peers cannot fetch it', 'Start it without --rebuild');

/** The state differs from the majority's (R13). */
export const divergedError = (slot: Slot): StorageDamage =>
  new StorageDamage(
    'state',
    `its digest at slot ${slot} differs from that of a majority`,
    'Start the replica with --rebuild: it keeps its votes, which are valid, and fetches its state from a peer',
  );

async function removeSnapshots({ snapshots }: DataDirectory): Promise<void> {
  for (const { through } of snapshots.list()) await snapshots.remove(through);
}

export const stateFileDamage = (name: string, { message }: Error): StorageDamage =>
  new StorageDamage(name, message, 'Restore a backup');

interface LoadedState {
  readonly loadedThrough: Slot | undefined;
  /** Snapshots that are damaged, or that a state file has replaced. */
  readonly unusable: readonly (Slot | undefined)[];
  /** Of a state file. */
  readonly damage?: StorageDamage | undefined;
}

const nothingLoaded: LoadedState = { loadedThrough: undefined, unusable: [] };

export type LoadOptions = Omit<RecoveryOptions, 'directory' | 'rebuild' | 'memberCount'> & {
  readonly directory: Pick<DataDirectory, 'snapshots' | 'stateFiles'>;
};

function rejectUnsupported(file: string, error: unknown): void {
  if (!(error instanceof UnsupportedSnapshot)) return;
  throw new StorageDamage(file, error.message, 'Start the replica with the version of Synod that wrote it');
}

interface FoundStateFile {
  best?: { readonly file: StateFile & { readonly through: Slot }; readonly builder: StateBuilder };
  damage?: StorageDamage;
}

/** Opens the state files, and returns the valid one with the latest slot. */
async function findStateFile(options: LoadOptions): Promise<FoundStateFile> {
  const { directory, state, logger } = options;
  const found: FoundStateFile = {};
  for (const name of directory.stateFiles.found) {
    try {
      const file = await directory.stateFiles.open(name);
      const builder = readState(file.table, (newSink) => state.builder(newSink));
      const through = builder.header?.through ?? -1;
      if (through > (found.best?.file.through ?? -1)) found.best = { file: { ...file, through }, builder };
    } catch (error) {
      rejectUnsupported(name, error);
      if (!(error instanceof TableDamage || error instanceof InvalidSnapshot)) throw error;
      logger.error('state-file-unusable', 'cannot use the state file', { file: name, why: error.message });
      found.damage = stateFileDamage(name, error);
    }
  }
  return found;
}

/** A snapshot that counts as damaged is deleted, so a failure of the system, or of the state file that receives it, must not count. */
const isUnrelatedToSnapshot = (error: Error): boolean =>
  [NoSpaceError, StorageFailure, TableDamage].some((kind) => error instanceof kind) ||
  isAllocationFailure(error);

/** Loads the newest snapshot or state file that is valid. */
export async function loadNewestState(options: LoadOptions): Promise<LoadedState> {
  const { snapshots, stateFiles } = options.directory;
  const { best, damage } = await findStateFile(options);
  const all = snapshots.list().map(({ through }) => through);
  for (const [position, through] of all.entries()) {
    if (best !== undefined && best.file.through >= (through ?? -1)) break;
    try {
      await loadSnapshot(options, through);
      return { loadedThrough: through, unusable: stateFiles.current ? all : all.slice(0, position), damage };
    } catch (error) {
      if (!(error instanceof Error) || isUnrelatedToSnapshot(error)) throw error;
      rejectUnsupported('snapshot', error);
      options.logger.error('snapshot-unusable', 'cannot use a snapshot on disk', {
        through,
        why: error.message,
      });
    }
  }
  best?.builder.install();
  stateFiles.current = best?.file;
  return { loadedThrough: best?.file.through, unusable: all, damage };
}

async function loadSnapshot(options: LoadOptions, through: Slot | undefined): Promise<void> {
  const {
    directory,
    state,
    largeSnapshots,
    stateMemoryBytes: memoryBytes = defaultStateMemoryBytes,
  } = options;
  const target = largeSnapshots && { ...largeSnapshots, files: directory.stateFiles, memoryBytes };
  const incoming = new IncomingState(state, target, target?.limitBytes);
  try {
    for await (const chunk of directory.snapshots.read(through)) await incoming.take(chunk);
    const built = await incoming.finish();
    if (built.through !== through) {
      throw new Error(
        `the snapshot file of slot ${through ?? 'none'} contains slot ${built.through ?? 'none'}`,
      );
    }
    await incoming.install();
  } finally {
    await incoming.cancel();
  }
}
