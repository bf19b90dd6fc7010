import { z } from 'zod';
import { isSupportedVersion, stateVersions } from '../../state/versions.js';
import { incarnation, replicaId, type Incarnation, type ReplicaId } from '../../replicated-log/ids.js';
import type { Member } from '../../replicated-log/peer-registry.js';
import { readChecksummedFile, writeChecksummedFile } from '../../storage/checksummed-file.js';
import type { Disk } from '../../storage/disk.js';
import { StorageDamage } from '../../storage/errors.js';
import { identityMismatch, type ClusterIdentity } from '../membership/handshake.js';

/** Format of new identities. Format 1, without `initialStateVersion`, can still be read. */
const formatVersion = 2;

export const identityFile = 'identity';

/** The owner of a data directory; written when the directory is initialized (R11). */
export interface DirectoryIdentity extends ClusterIdentity {
  readonly clusterId: string;
  readonly replica: ReplicaId;
  /** Random, and the replica's incarnation for as long as the directory exists. */
  readonly directoryId: Incarnation;
  /** The state version before slot 0 (R14). */
  readonly initialStateVersion: number;
  /**
   * `being-born`: initialization was interrupted. The directory has never voted and is initialized again.
   * `being-restored`: a restore was interrupted. The directory is rejected, because the restore must be run again.
   * `born`: ready.
   */
  readonly phase: 'being-born' | 'being-restored' | 'born';
  readonly founding?: Founding | undefined;
}

/**
 * Decides whether peers of another cluster can stop a founder (R27).
 * - `restored`: it began with a snapshot, which an operator has chosen over their data.
 * - `empty`: it began alone and without data, and may have taken the place of a lost directory.
 * - `disputed`: a peer has shown that it did, so the replica does not start.
 * - `kept`: an operator has chosen this cluster over that of the peers.
 */
export type Founding = 'restored' | 'empty' | 'disputed' | 'kept';

const count = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);

const document = z.object({
  formatVersion: count,
  phase: z.enum(['being-born', 'being-restored', 'born']),
  clusterId: z.string(),
  replicaId: count,
  directoryId: z.string(),
  initialStateVersion: count.default(1),
  founding: z.enum(['restored', 'empty', 'disputed', 'kept']).optional(),
  engine: z.string(),
  members: z.array(z.object({ id: count, address: z.string() })),
  sessionParameters: z.object({
    sessionLimit: count,
    repliesLimitBytes: count,
    sessionRepliesLimitBytes: count,
    sequenceWindow: count,
  }),
});

export const identityDocument = ({ replica, ...rest }: DirectoryIdentity): z.infer<typeof document> => ({
  formatVersion,
  ...rest,
  replicaId: replica,
  members: rest.members.map(({ id, address }) => ({ id, address })),
});

const memberFrom = ({ id, address }: { id: number; address: string }): Member => ({
  id: replicaId(id),
  address,
});

/** @throws StorageDamage if the content is not an identity of this format version */
export function identityFrom(value: unknown): DirectoryIdentity {
  const parsed = document.safeParse(value);
  if (!parsed.success || parsed.data.formatVersion > formatVersion) {
    const version = parsed.data?.formatVersion;
    throw new StorageDamage(
      identityFile,
      version === undefined ? 'it has no valid identity' : `its format version is ${version}`,
      `This version of Synod reads format versions up to ${formatVersion}: use the version that wrote the directory`,
    );
  }
  const { minimum, maximum } = stateVersions;
  const { initialStateVersion } = parsed.data;
  if (!isSupportedVersion(initialStateVersion)) {
    throw new StorageDamage(
      identityFile,
      `its log begins with state version ${initialStateVersion}`,
      `This version of Synod supports state versions ${minimum} to ${maximum}: use the version that wrote the directory`,
    );
  }
  const { replicaId: id, directoryId, members, formatVersion: _, ...rest } = parsed.data;
  return {
    ...rest,
    replica: replicaId(id),
    directoryId: incarnation(directoryId),
    members: members.map(memberFrom),
  };
}

/** The identity in a directory; undefined if it is not initialized. @throws StorageDamage */
export async function storedIdentity(disk: Disk): Promise<DirectoryIdentity | undefined> {
  const found = await readChecksummedFile(disk, identityFile);
  return found === undefined ? undefined : identityFrom(found);
}

/** @throws NoSpaceError, StorageFailure, StorageDamage */
export async function recordFounding(disk: Disk, founding: Founding): Promise<void> {
  const identity = await storedIdentity(disk);
  if (identity === undefined) throw new StorageDamage(identityFile, 'it is missing');
  await writeChecksummedFile(disk, identityFile, identityDocument({ ...identity, founding }));
}

/** The data directory belongs to another replica or cluster. */
export class DirectoryMismatch extends Error {
  readonly code = 'SYNOD_DIRECTORY_MISMATCH';

  constructor(message: string) {
    super(message);
    this.name = 'DirectoryMismatch';
  }
}

/** A file that exists from before a restore reads its snapshot until the directory is whole. */
export const restoreMarker = 'restore-incomplete';

export const incompleteRestore = (directory: string): DirectoryMismatch =>
  new DirectoryMismatch(
    `the restore into ${directory} is still running, or was interrupted. Wait for it, or run it again. If you have put other files there instead, delete ${restoreMarker} and .synod-scratch-*`,
  );

/** The identity that the caller expects in a data directory. */
export interface ExpectedIdentity extends ClusterIdentity {
  readonly replica: ReplicaId;
  /** Undefined accepts any cluster id. */
  readonly clusterId: string | undefined;
}

/** @throws DirectoryMismatch */
export function checkIdentity(found: DirectoryIdentity, wanted: ExpectedIdentity): void {
  const problem = mismatch(found, wanted);
  if (problem === undefined) return;
  throw new DirectoryMismatch(`${problem}. Start that replica, or choose another directory`);
}

function mismatch(found: DirectoryIdentity, wanted: ExpectedIdentity): string | undefined {
  if (found.replica !== wanted.replica) {
    return `the data directory belongs to replica ${found.replica}; this is replica ${wanted.replica}`;
  }
  if (wanted.clusterId !== undefined && found.clusterId !== wanted.clusterId) {
    return `the data directory belongs to cluster ${found.clusterId}; this replica is in cluster ${wanted.clusterId}`;
  }
  const problem = identityMismatch(wanted, found);
  return problem && `the data directory belongs to another cluster: ${problem}`;
}
