import { diskSpace } from '../nodejs/disk-space.js';
import { defaultSessionParameters, type SessionParameters } from '../state/limits.js';
import { realClock } from '../nodejs/clock.js';
import { realRandom } from '../nodejs/random.js';
import { recordForced } from '../replica/directory/forced.js';
import { openDataDirectory, type DataDirectory } from '../replica/directory/data-directory.js';
import { storedIdentity, type DirectoryIdentity } from '../replica/directory/identity.js';
import type { JoinedCluster } from '../replica/membership/operations.js';
import { incarnation, type Incarnation, type ReplicaId } from '../replicated-log/ids.js';
import type { Member } from '../replicated-log/peer-registry.js';
import { silentLogger, type Logger } from '../runtime/logger.js';
import type { Disk } from '../storage/disk.js';
import type { StorageFailure } from '../storage/errors.js';
import { derivedClusterId } from '../bootstrap/cluster-id.js';
import { defaultEngine } from '../bootstrap/defaults.js';
import { ReplicaFiles, type Layout } from '../bootstrap/layout.js';
import { checkFirstStart } from './first-start.js';
import { placeFiles } from './member-move.js';

export interface DirectoryOptions {
  /** Default: in memory. */
  readonly dataDirectory?: string | undefined;
  /** Default: `plain`. */
  readonly layout?: Layout | undefined;
  /** Whether this start has the flag --force-new-cluster, which the directory remembers until a start without it. */
  readonly isForced?: boolean | undefined;
  readonly keepCluster?: boolean | undefined;
  readonly segmentBytes?: number | undefined;
  readonly wrapDisk?: ((disk: Disk) => Disk) | undefined;
}

interface DirectoryAccess extends DirectoryOptions {
  /** Called at named points, for metrics and tests. */
  readonly trace?: (event: string) => void;
  readonly onDiskFailure: (error: StorageFailure) => void;
  readonly logger?: Logger | undefined;
}

/** The identity of a cluster, as one of its initial members is given it. */
export interface ClusterOptions {
  /** Default: the id in the data directory; for a new directory, derived from engine, members and session parameters. */
  readonly clusterId?: string | undefined;
  readonly sessionParameters?: SessionParameters | undefined;
  readonly me: ReplicaId;
  /** Default: the engine of an existing data directory, else `defaultEngine`. */
  readonly engine?: string | undefined;
  readonly members: readonly Member[];
}

export interface JoinedStorageOptions extends DirectoryAccess {
  /** Returns what the replica needs to take part. `found` is the identity of a directory that has joined before. */
  readonly join: (directory: Incarnation, found: DirectoryIdentity | undefined) => Promise<JoinedCluster>;
}

/** The data directory of a replica and the identity stored in it. */
export interface ReplicaStorage {
  readonly me: ReplicaId;
  readonly engine: string;
  readonly sessionParameters: SessionParameters;
  /** The voters before the first change. */
  readonly members: readonly Member[];
  readonly directory: DataDirectory | undefined;
  readonly files?: ReplicaFiles;
  readonly clusterId: string;
  readonly incarnation: Incarnation;
  /** See `LimitsProposal.diskBytes`. */
  readonly diskBytes?: number | undefined;
  /** Unlocks the directory. */
  readonly release: () => Promise<void>;
}

/**
 * Locks and opens the data directory. Without a directory, generates an incarnation for a replica in memory.
 * @throws DirectoryMismatch, DirectoryInUse, UnusableDirectory, StorageDamage
 */
export async function openStorage(options: ClusterOptions & DirectoryAccess): Promise<ReplicaStorage> {
  const { me, members, clusterId } = options;
  const sessionParameters = options.sessionParameters ?? defaultSessionParameters;
  const identity = { me, members, sessionParameters };
  if (options.dataDirectory === undefined) {
    const engine = options.engine ?? defaultEngine;
    return {
      ...identity,
      ...inMemory(incarnation(realRandom.hex(32))),
      engine,
      clusterId: clusterId ?? derivedClusterId(engine, members, sessionParameters),
    };
  }
  return await openLocked(options.dataDirectory, 'founder', options, async (files) => {
    await placeFiles(files, options.logger ?? silentLogger);
    const { disk } = files;
    const engine = options.engine ?? (await storedIdentity(disk))?.engine ?? defaultEngine;
    const directory = await openDataDirectory({
      ...directoryOptions(options, disk),
      expected: { engine, members, sessionParameters, replica: me, clusterId },
      newClusterId: derivedClusterId(engine, members, sessionParameters),
    });
    return { ...identity, engine, directory };
  });
}

/** The storage of a replica that has joined a cluster, and the members when it did. */
export interface JoinedStorage extends ReplicaStorage {
  readonly knownMembers: readonly Member[];
  /** Undefined with a directory, which has its own. */
  readonly initialStateVersion?: number;
}

/**
 * Joins a cluster with a new data directory, or continues with one that has joined before.
 * @throws what `join` throws; DirectoryMismatch, DirectoryInUse, UnusableDirectory, StorageDamage
 */
export async function openJoinedStorage(options: JoinedStorageOptions): Promise<JoinedStorage> {
  const newDirectoryId = incarnation(realRandom.hex(32));
  if (options.dataDirectory === undefined) {
    const cluster = await options.join(newDirectoryId, undefined);
    const { initialStateVersion } = cluster;
    return { ...joinedIdentity(cluster), ...inMemory(newDirectoryId), initialStateVersion };
  }
  return await openLocked(options.dataDirectory, 'joiner', options, async (files) => {
    const found = await storedIdentity(files.disk);
    const directoryId = found?.directoryId ?? newDirectoryId;
    const cluster = await options.join(directoryId, found);
    await placeFiles(files, options.logger ?? silentLogger);
    const { disk } = files;
    const joined = joinedIdentity(cluster);
    const { me, members, engine, sessionParameters, clusterId } = joined;
    const directory = await openDataDirectory({
      ...directoryOptions(options, disk),
      expected: { engine, members, sessionParameters, replica: me, clusterId },
      newClusterId: clusterId,
      newDirectoryId: directoryId,
      initialStateVersion: cluster.initialStateVersion,
    });
    return { ...joined, directory };
  });
}

const joinedIdentity = ({ replica, founders, members, ...cluster }: JoinedCluster) => ({
  me: replica,
  members: founders,
  knownMembers: members,
  engine: cluster.engine,
  sessionParameters: cluster.sessionParameters,
  clusterId: cluster.clusterId,
});

const inMemory = (id: Incarnation) => ({
  directory: undefined,
  incarnation: id,
  release: () => Promise.resolve(),
});

const directoryOptions = ({ wrapDisk, onDiskFailure, trace, segmentBytes }: DirectoryAccess, disk: Disk) => ({
  disk: wrapDisk?.(disk) ?? disk,
  clock: realClock,
  random: realRandom,
  fatal: onDiskFailure,
  ...(trace === undefined ? {} : { trace }),
  ...(segmentBytes === undefined ? {} : { segmentBytes }),
});

/** Opens a directory while it is locked, which it stays until `release`. */
async function openLocked<Opened extends { readonly directory: DataDirectory }>(
  path: string,
  role: 'founder' | 'joiner',
  { layout = 'plain', isForced = false, keepCluster = false }: DirectoryOptions,
  open: (files: ReplicaFiles) => Promise<Opened>,
) {
  // --force-new-cluster implies `keepCluster`, and is allowed with an empty directory, as in etcd.
  await checkFirstStart(path, { layout, role, keepsCluster: keepCluster && !isForced });
  const files = await ReplicaFiles.open(path, layout);
  try {
    const { sizeBytes } = await diskSpace(files.path);
    const opened = await open(files);
    if (layout === 'etcd') await recordForced(files.disk, isForced);
    const { clusterId, directoryId, stateFiles } = opened.directory;
    const diskBytes =
      stateFiles.isSupported && sizeBytes > 0 ? Math.min(sizeBytes, Number.MAX_SAFE_INTEGER) : undefined;
    return {
      ...opened,
      files,
      diskBytes,
      clusterId,
      incarnation: directoryId,
      release: () => files.release(),
    };
  } catch (error) {
    await files.release();
    throw error;
  }
}
