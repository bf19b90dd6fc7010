/**
 * Every restore takes the same steps, whether it starts from a snapshot, from salvaged files or from an archive. saved-file.ts opens the
 * files, load.ts builds a state from them, and this file begins a new cluster with that state and writes it.
 */

import { dirname, resolve } from 'node:path';
import type { EtcdOutput } from '../../etcd-data/save.js';
import { realClock } from '../../nodejs/clock.js';
import { openDirectory } from '../../nodejs/directory.js';
import { realRandom } from '../../nodejs/random.js';
import { openDataDirectory } from '../../replica/directory/data-directory.js';
import type { StateFileOptions } from '../../replica/state-file/incoming.js';
import { incarnation, replicaId, type Slot } from '../../replicated-log/ids.js';
import type { Member } from '../../replicated-log/peer-registry.js';
import { needsAccessFile } from '../../state/administration.js';
import { clockProblem, provisionalBump } from '../../replica/clock-revision.js';
import { isProvenCopy } from '../../state/import/steps.js';
import { defaultSessionParameters, restoredRevisionLimit } from '../../state/limits.js';
import type { KeyValueStateMachine } from '../../state/machine.js';
import { restoredClusterId } from '../../bootstrap/cluster-id.js';
import { checkMembers, type MemberOption } from '../../bootstrap/members.js';
import { keepScratchFile, withScratchState } from '../../bootstrap/scratch-state.js';
import { saveForEtcd } from '../save.js';
import { SnapshotError } from './errors.js';
import { loadSnapshot } from './load.js';
import type { LoadOptions, SavedFile } from './reader.js';
import type { GroupOptions } from './selection.js';
import { restoreInto, type Claim } from './target.js';

export interface RestoreOptions extends LoadOptions, GroupOptions {
  /** A new or empty directory, or that of an incomplete restore. */
  readonly dataDirectory: string;
  /** Of a caller that has more to do before the directory is whole. */
  readonly claim?: Claim;
  readonly id: number;
  /** All members of the new cluster, this one included. */
  readonly peers: readonly MemberOption[];
  readonly engine: string;
  /** Added to the revision, the same for all members. Only 0 keeps the history. Default: the first start takes the revision from the clock. */
  readonly bumpRevision?: number | undefined;
  /** Clusters that are restored with different tokens reject each other's members. */
  readonly clusterToken?: string | undefined;
  /** Accepts the snapshot of a trial, which has neither the users nor the leases of etcd. */
  readonly withoutUsersAndLeases?: boolean | undefined;
}

type ClaimedOptions = RestoreOptions & { readonly claim: Claim };

export interface RestoredSnapshot {
  readonly through: Slot;
  readonly keys: number;
  /** The revision of the directory. Without `bumpRevision`, the first start raises it. */
  readonly revision: number;
  /** See `Loaded.completeThrough`. */
  readonly completeThrough: number;
  /** Digest of the restored state (without sessions), in hexadecimal. */
  readonly digest: string;
  /** Derived from the file, the bump and the member list, so that members with different states refuse each other (R11). */
  readonly clusterId: string;
  /** Whether its replicas serve clients only with an access file. */
  readonly needsAccessFile: boolean;
}

/**
 * Creates the data directory of one member of a new cluster from a snapshot file. Keeps the data, but no sessions.
 * @throws SnapshotError, OptionsError
 */
export async function restoreSnapshot(options: RestoreOptions): Promise<RestoredSnapshot> {
  const members = checkMembers(options.peers, options.id);
  const { dataDirectory } = options;
  return restoreInto(dataDirectory, options, (claim) =>
    withScratchState(dataDirectory, (scratch) => restoreWith({ ...options, claim }, members, scratch)),
  );
}

async function restoreWith(
  options: ClaimedOptions,
  members: readonly Member[],
  scratch: StateFileOptions,
): Promise<RestoredSnapshot> {
  const { state, digest, place, completeThrough } = await loadSnapshot(options, members, scratch);
  if (state.administration.isImporting) openTrial(state, options);
  const isProvisional = options.bumpRevision === undefined;
  const { bumpRevision = provisionalBump(state.versions.revision) } = options;
  // The mark is part of the state, so members that differ in it must refuse each other.
  const clusterToken = `${options.clusterToken ?? ''}${isProvisional ? ' provisional' : ''}`;
  if (isProvisional) checkClock(state.versions.revision);
  checkBump(bumpRevision, state.versions.revision);
  const { history } = state;
  state.beginCluster(bumpRevision);
  state.recordParent(history);
  if (isProvisional) state.markProvisional();
  const clusterId = restoredClusterId(
    `${Buffer.from(digest).toString('hex')}${clusterToken}${options.group ?? ''}`,
    members,
    bumpRevision,
  );
  place?.(clusterId, `${bumpRevision} ${clusterToken}`);
  const written = await initializeDirectory(options, members, clusterId, state, scratch);
  return { ...written, completeThrough, needsAccessFile: needsAccessFile(state.administration) };
}

/** @throws SnapshotError */
function openTrial(state: KeyValueStateMachine, { path, withoutUsersAndLeases }: RestoreOptions): void {
  if (!isProvenCopy(state.administration)) throw new SnapshotError(`${path} holds an unfinished migration`);
  if (withoutUsersAndLeases !== true)
    throw new SnapshotError(
      `${path} is the snapshot of a trial: any client could use its keys, and none would expire. To accept that, add --without-users-and-leases`,
    );
  state.openCopy();
}

/** As `restoreSnapshot`, but writes a file in etcd's format. @throws SnapshotError */
export const saveRestoredAsEtcd = (
  opened: SavedFile,
  bumpRevision: number,
  output: EtcdOutput,
): Promise<{ readonly keys: number; readonly bytes: number }> =>
  withScratchState(dirname(resolve(output.path)), async (scratch) => {
    // The file names no member, but a state needs one.
    const members = [{ id: replicaId(1), address: 'localhost:2380' }];
    const { state } = await loadSnapshot({ path: opened.path, opened }, members, scratch);
    checkBump(bumpRevision, state.versions.revision);
    state.beginCluster(bumpRevision);
    return { keys: state.store.size, bytes: await saveForEtcd(state, output) };
  });

/** Refuses early what the first start would refuse. @throws SnapshotError */
export function checkClock(issuedRevision: number): void {
  const problem = clockProblem(Date.now(), issuedRevision);
  if (problem !== undefined) throw new SnapshotError(problem);
}

/** @throws SnapshotError */
function checkBump(bump: number, revision: number): void {
  const limit = Math.max(0, restoredRevisionLimit - revision);
  if (Number.isInteger(bump) && bump >= 0 && bump <= limit) return;
  throw new SnapshotError(
    `revision ${revision} cannot be bumped by ${bump}; choose a whole number from 0 to ${limit}`,
  );
}

/** Initializes a data directory with `state`. @throws SnapshotError */
async function initializeDirectory(
  { path, dataDirectory, id, engine, onProgress, claim }: ClaimedOptions,
  members: readonly Member[],
  clusterId: string,
  state: KeyValueStateMachine,
  scratch: StateFileOptions,
): Promise<Omit<RestoredSnapshot, 'completeThrough' | 'needsAccessFile'>> {
  const snapshot = state.snapshot();
  const { through, digest } = snapshot;
  if (through === undefined) throw new SnapshotError(`${path} contains no applied slot`);
  function* chunks(): Generator<Uint8Array> {
    let bytes = 0;
    for (const chunk of snapshot.chunks()) {
      yield chunk;
      bytes += chunk.length;
      onProgress?.(bytes, 'writing');
    }
  }
  const { log } = await openDataDirectory({
    disk: await openDirectory(dataDirectory),
    clock: realClock,
    random: realRandom,
    expected: {
      engine,
      members,
      sessionParameters: defaultSessionParameters,
      replica: replicaId(id),
      clusterId,
    },
    newClusterId: clusterId,
    newDirectoryId: incarnation(claim.idPrefix + realRandom.hex(16)),
    initialSnapshot: { ...snapshot, chunks },
    moveStateFile:
      snapshot.isOnDisk === true ? () => keepScratchFile(state, scratch, dataDirectory) : undefined,
    // A failed append rejects, so this callback has nothing to add.
    fatal: () => undefined,
  });
  await log.close();
  return {
    through,
    keys: state.store.size,
    revision: state.versions.revision,
    digest: Buffer.from(digest).toString('hex'),
    clusterId,
  };
}
