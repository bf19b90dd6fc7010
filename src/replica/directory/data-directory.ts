import { stateVersions } from '../../state/versions.js';
import { incarnation, type Incarnation } from '../../replicated-log/ids.js';
import type { StateSnapshot } from '../../replicated-log/state-machine.js';
import type { Clock } from '../../runtime/clock.js';
import type { Random } from '../../runtime/random.js';
import { BacklogFiles } from '../../storage/backlog-files.js';
import { writeChecksummedFile } from '../../storage/checksummed-file.js';
import type { Disk } from '../../storage/disk.js';
import { StorageDamage, type StorageFailure } from '../../storage/errors.js';
import { temporarySuffix } from '../../storage/file-operations.js';
import { SnapshotFiles } from '../../storage/snapshots/files.js';
import { StateFiles } from '../../storage/state-files.js';
import { initialHardState } from '../../storage/wal/hard-state.js';
import { logRecord } from '../../storage/wal/record.js';
import { WriteAheadLog, type LogOptions, type RecoveredLog } from '../../storage/wal/write-ahead-log.js';
import { WatchedDisk } from '../../storage/watched-disk.js';
import { UpgradeRecord } from '../membership/upgrade-record.js';
import {
  checkIdentity,
  DirectoryMismatch,
  identityDocument,
  identityFile,
  restoreMarker,
  storedIdentity,
  type DirectoryIdentity,
  type ExpectedIdentity,
} from './identity.js';
import { QuarantineMarker } from './quarantine.js';

export interface DirectoryOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly expected: ExpectedIdentity;
  /** The cluster id for a directory that is initialized now. */
  readonly newClusterId: string;
  /** The id of a directory that is initialized now, if it is registered already; default: random. */
  readonly newDirectoryId?: Incarnation;
  /** For tests: the state version of a directory that is initialized now; default: the latest. */
  readonly initialStateVersion?: number;
  /** The state for a directory that is initialized now; default: empty. */
  readonly initialSnapshot?: StateSnapshot;
  /** Moves a state file that holds `initialSnapshot` into the directory, so that the snapshot need not be written. */
  readonly moveStateFile?: (() => Promise<void>) | undefined;
  /** Called once, after the first I/O error while the replica runs. */
  readonly fatal: (error: StorageFailure) => void;
  /** Called at named points; tests crash the process there. */
  readonly trace?: (event: string) => void;
  /** Default 4 MiB. */
  readonly segmentBytes?: number;
}

/** An open data directory. Its identity is validated and its log is read. */
export interface DataDirectory extends Pick<
  DirectoryIdentity,
  'clusterId' | 'directoryId' | 'initialStateVersion' | 'founding'
> {
  readonly disk: WatchedDisk;
  readonly log: WriteAheadLog;
  /** A replica drops the records once it is open, so that a truncation frees their memory. */
  recovered: RecoveredLog;
  readonly snapshots: SnapshotFiles;
  readonly stateFiles: StateFiles;
  readonly backlog: BacklogFiles;
  readonly quarantine: QuarantineMarker;
  readonly upgrade: UpgradeRecord;
}

type WatchedOptions = DirectoryOptions & Pick<DataDirectory, 'disk'>;

const nothingRecovered = (log: WriteAheadLog): RecoveredLog => ({
  records: [],
  hardState: initialHardState,
  lastLsn: 0,
  bootCounter: log.bootCounter,
  damage: undefined,
});

/**
 * Opens the data directory of a replica, or initializes an empty one. Initialization writes the identity file before and
 * after it creates the log. A crash in between leaves a directory that has never voted and can be initialized again.
 * @throws DirectoryMismatch, StorageDamage
 */
export async function openDataDirectory(given: DirectoryOptions): Promise<DataDirectory> {
  const options = { ...given, disk: new WatchedDisk(given.disk) };
  const { disk, expected } = options;
  const identity = await storedIdentity(disk);
  if (identity === undefined) {
    await rejectForeignFiles(options);
    return await initialize(options);
  }
  checkIdentity(identity, expected);
  if (identity.phase === 'being-restored') throw interruptedRestore();
  if (identity.phase === 'being-born') {
    for (const name of await disk.list()) if (name !== identityFile) await disk.remove(name);
    await disk.syncDirectory();
    return await initialize(options);
  }
  const { log, recovered } = await WriteAheadLog.recover(logOptions(options, identity));
  return await openedDirectory(options, identity, log, recovered);
}

const interruptedRestore = (): DirectoryMismatch =>
  new DirectoryMismatch(
    'the restore into this data directory was interrupted. Empty the directory and restore the snapshot again',
  );

/** Rejects a directory without an identity file unless it is empty: it is foreign, or has lost its identity. */
async function rejectForeignFiles({ disk, initialSnapshot }: DirectoryOptions): Promise<void> {
  const own = [`${identityFile}${temporarySuffix}`, ...(initialSnapshot ? [restoreMarker] : [])];
  const files = (await disk.list()).filter((name) => !own.includes(name));
  if (files.length === 0) return;
  throw new StorageDamage(
    identityFile,
    `it is missing, and the directory is not empty (${files.slice(0, 3).join(', ')}${files.length > 3 ? ', …' : ''})`,
    'Choose an empty directory. If this one belongs to a replica, its promises are lost and it must never vote again',
  );
}

/** Writes the identity of a new directory and creates its log. */
async function initialize(options: WatchedOptions): Promise<DataDirectory> {
  const { disk, random, expected, newClusterId } = options;
  const isLoneFounder = expected.members.every(({ id }) => id === expected.replica);
  const identity: DirectoryIdentity = {
    phase: options.initialSnapshot === undefined ? 'being-born' : 'being-restored',
    clusterId: expected.clusterId ?? newClusterId,
    replica: expected.replica,
    directoryId: options.newDirectoryId ?? incarnation(random.hex(32)),
    initialStateVersion: options.initialStateVersion ?? stateVersions.maximum,
    engine: expected.engine,
    members: expected.members,
    sessionParameters: expected.sessionParameters,
    ...(options.initialSnapshot ? { founding: 'restored' } : isLoneFounder && { founding: 'empty' }),
  };
  await writeChecksummedFile(disk, identityFile, identityDocument(identity));
  const log = await WriteAheadLog.create(logOptions(options, identity));
  const directory = await openedDirectory(options, identity, log, nothingRecovered(log));
  await installInitialState(directory, options);
  await writeChecksummedFile(disk, identityFile, identityDocument({ ...identity, phase: 'born' }));
  return directory;
}

/** Puts the initial state into a new directory, and starts the log after it. */
async function installInitialState(
  { snapshots, log }: DataDirectory,
  { disk, initialSnapshot: seed, moveStateFile }: DirectoryOptions,
): Promise<void> {
  if (seed?.through === undefined) return;
  if (moveStateFile === undefined) {
    const writer = await snapshots.begin(seed.through);
    for (const chunk of seed.chunks()) await writer.write(chunk);
    await writer.commit();
  } else {
    await moveStateFile();
    await disk.syncDirectory();
  }
  await log.append([logRecord('floor', { slot: seed.through + 1 })]);
}

async function openedDirectory(
  { disk, trace }: WatchedOptions,
  { clusterId, directoryId, initialStateVersion, founding }: DirectoryIdentity,
  log: WriteAheadLog,
  recovered: RecoveredLog,
): Promise<DataDirectory> {
  disk.loadBytes = () => log.load.totalBytes;
  const names = await disk.list();
  const upgrade = await UpgradeRecord.open(disk, names, { directoryId, bootCounter: log.bootCounter });
  const snapshots = await SnapshotFiles.open(disk, trace, names);
  const stateFiles = new StateFiles(disk, names, trace);
  const quarantine = await QuarantineMarker.read(disk);
  const backlog = new BacklogFiles(disk, names);
  return {
    clusterId,
    directoryId,
    initialStateVersion,
    founding,
    disk,
    log,
    recovered,
    snapshots,
    stateFiles,
    backlog,
    quarantine,
    upgrade,
  };
}

const logOptions = (
  { disk, clock, fatal, trace, segmentBytes }: DirectoryOptions,
  { clusterId, directoryId }: DirectoryIdentity,
): LogOptions => ({
  disk,
  clock,
  clusterId,
  directoryId,
  onFatalError: fatal,
  ...(trace === undefined ? {} : { trace }),
  ...(segmentBytes === undefined ? {} : { segmentBytes }),
});
