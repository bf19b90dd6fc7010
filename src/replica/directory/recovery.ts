import { UnsupportedSnapshot } from '../../state/snapshot/format.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { Logger } from '../../runtime/logger.js';
import { StorageDamage } from '../../storage/errors.js';
import type { Engine, EngineFactory, RecoveredEngine } from '../engine.js';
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
  const { loadedThrough, unusable } = await loadNewestSnapshot(options);
  const recovered = engine.recover(directory.recovered, loadedThrough);
  if (recovered.missingThrough !== undefined && memberCount === 1) {
    throw new StorageDamage(
      'snapshot',
      `none covers the slots through ${recovered.missingThrough}, and the log no longer holds all of them`,
    );
  }
  // A listed snapshot allows the deletion of the segments it covers (R5), so damaged ones must be removed.
  for (const through of unusable) await directory.snapshots.remove(through);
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

interface LoadedSnapshot {
  readonly loadedThrough: Slot | undefined;
  /** Newer snapshots that are damaged. */
  readonly unusable: readonly (Slot | undefined)[];
}

export type SnapshotOptions = Pick<RecoveryOptions, 'state' | 'logger'> & {
  readonly directory: Pick<DataDirectory, 'snapshots'>;
};

/** Loads the newest snapshot that is valid. */
export async function loadNewestSnapshot(options: SnapshotOptions): Promise<LoadedSnapshot> {
  const { directory, logger } = options;
  const unusable: (Slot | undefined)[] = [];
  for (const { through } of directory.snapshots.list()) {
    try {
      return { loadedThrough: await loadSnapshot(options, through), unusable };
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      if (error instanceof UnsupportedSnapshot) {
        const remedy = 'Start the replica with the version of Synod that wrote it';
        throw new StorageDamage('snapshot', error.message, remedy);
      }
      logger.error('snapshot-unusable', 'cannot use a snapshot on disk', { through, why: error.message });
      unusable.push(through);
    }
  }
  return { loadedThrough: undefined, unusable };
}

async function loadSnapshot({ directory, state }: SnapshotOptions, through: Slot | undefined) {
  const builder = state.builder();
  for await (const chunk of directory.snapshots.read(through)) builder.take(chunk);
  const built = builder.finish();
  if (built.through !== through) {
    throw new Error(
      `the snapshot file of slot ${through ?? 'none'} contains slot ${built.through ?? 'none'}`,
    );
  }
  builder.install();
  return built.through;
}
