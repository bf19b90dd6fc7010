import { mkdir, rmdir } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { crc32 } from 'node:zlib';
import { SnapshotServiceService as definition } from '../../gen/synod/snapshot/v1/snapshot.js';
import { saveAsEtcd, type EtcdOutput } from '../etcd-data/save.js';
import { defaultRevisionBump, defaultSessionParameters, restoredRevisionLimit } from '../state/limits.js';
import { KeyValueStateMachine } from '../state/machine.js';
import { backupProblem } from '../state/shards/holdings.js';
import { realClock } from '../nodejs/clock.js';
import { directoryContent, directoryMode, openDirectory } from '../nodejs/directory.js';
import { lockDirectory } from '../nodejs/directory-lock.js';
import { nodeDisk } from '../nodejs/disk.js';
import { realRandom } from '../nodejs/random.js';
import { openDataDirectory } from '../replica/directory/data-directory.js';
import { IncomingState, type StateFileOptions } from '../replica/state-file/incoming.js';
import { emptyStore } from '../state/mvcc/store.js';
import { tallyFor } from '../state/mvcc/tally.js';
import { replicaId, type Slot } from '../replicated-log/ids.js';
import type { Member } from '../replicated-log/peer-registry.js';
import { isKeepalive, type SnapshotChunk } from '../replicated-log/snapshot-chunks.js';
import { chunkFromWire } from '../replicated-log/wire.js';
import { parseAddress } from '../rpc/address.js';
import { CallError } from '../rpc/call-error.js';
import { streamCall } from '../rpc/channel.js';
import { openClientChannel, type ClientCredentials } from '../rpc/client-channel.js';
import type { Timer } from '../runtime/clock.js';
import { beginSnapshotFile, type SnapshotFileWriter } from '../storage/snapshots/files.js';
import { restoredClusterId } from './cluster-id.js';
import { loadGroup, type GroupOptions } from './group-restore.js';
import { checkMembers, type MemberOption } from './members.js';
import type { SavedFile } from './saved-file.js';
import { keepScratchFile, withScratchState } from './scratch-state.js';
import { loadSnapshot, SnapshotError, type LoadOptions } from './snapshot-load.js';

export { SnapshotError };

export type SnapshotFormat = 'synod' | 'etcd';

export interface SaveOptions {
  /** Tried in order until one has sent the whole snapshot. */
  readonly endpoints: readonly string[];
  /** Of a user with the role `root`, if the replicas control access. */
  readonly credentials?: ClientCredentials;
  readonly path: string;
  /** Default: `synod`. */
  readonly format?: SnapshotFormat;
  /** Timeout for each endpoint. */
  readonly timeoutMs: number;
  /** Each chunk restarts the timeout, so that it does not limit the size of the snapshot. */
  readonly isTimeoutPerChunk?: boolean;
  readonly signal: AbortSignal;
  /** Called with the number of bytes received so far. */
  readonly onProgress?: (bytes: number) => void;
}

export interface SavedSnapshot {
  readonly through: Slot;
  readonly bytes: number;
  readonly keys: number;
  /** Hexadecimal. */
  readonly digest: string;
  /** The endpoint that sent the snapshot. */
  readonly endpoint: string;
}

/**
 * Saves the state of a running cluster to a file. The snapshot includes every write that completed before the call. It is
 * verified while it is received, and the file is created atomically.
 * @throws CallError of the last endpoint tried; NoSpaceError, StorageFailure of the disk
 */
export async function saveSnapshot(options: SaveOptions): Promise<SavedSnapshot> {
  let failure: unknown = new SnapshotError('no endpoint was specified');
  for (const endpoint of options.endpoints) {
    try {
      if (options.format !== 'etcd') return await saveFrom(endpoint, options);
      return await withScratchState(dirname(resolve(options.path)), (scratch) =>
        saveFrom(endpoint, options, scratch),
      );
    } catch (error) {
      if (!(error instanceof CallError) || options.signal.aborted) throw error;
      failure = error;
    }
  }
  throw failure;
}

/** @param scratch holds the state for a conversion to etcd's format. Without it, the versions are only verified. */
async function saveFrom(
  endpoint: string,
  options: SaveOptions,
  scratch?: StateFileOptions,
): Promise<SavedSnapshot> {
  const { path, credentials = {}, timeoutMs, signal, onProgress } = options;
  const channel = openClientChannel(parseAddress(endpoint), credentials);
  // Within `AbortSignal.any`, Node.js 20 can garbage collect an `AbortSignal.timeout`, which then never fires.
  const timeout = new AbortController();
  const startTimer = (): Timer => realClock.timer(timeoutMs, () => timeout.abort());
  const expired = AbortSignal.any([signal, timeout.signal]);
  const state = new KeyValueStateMachine({ sessionParameters: defaultSessionParameters });
  let keys: number | undefined;
  const builder = scratch
    ? new IncomingState(state, scratch)
    : state.builder((revisions, leases) =>
        tallyFor(revisions, leases, ({ keyCount, limits }) => {
          keys = keyCount;
          return emptyStore(limits);
        }),
      );
  const disk = nodeDisk(dirname(resolve(path)));
  let writer: SnapshotFileWriter | undefined;
  let bytes = 0;
  let timer = startTimer();
  const restartTimer = (): void => {
    if (options.isTimeoutPerChunk !== true) return;
    timer.cancel();
    timer = startTimer();
  };
  try {
    for await (const { through, chunk } of streamCall(channel, definition.save)({}, { signal: expired })) {
      const received = verifiedChunk(chunkFromWire(chunk));
      const { number, content, last } = received;
      if (isKeepalive(received)) {
        restartTimer();
        continue;
      }
      if (number === 0 && options.format !== 'etcd')
        writer = await beginSnapshotFile(disk, basename(path), through);
      await builder.take(content);
      await writer?.write(content);
      restartTimer();
      bytes += content.length;
      onProgress?.(bytes);
      if (last) {
        timer.cancel();
        const { digest } = await builder.finish();
        await builder.install();
        if (writer === undefined) bytes = await saveForEtcd(state, options);
        else await writer.commit();
        keys ??= state.store.size;
        return { through, bytes, keys, digest: Buffer.from(digest).toString('hex'), endpoint };
      }
    }
    throw brokenTransfer(`${endpoint} closed the stream before the last chunk`);
  } catch (error) {
    if (!expired.aborted || signal.aborted) throw error;
    throw new CallError({
      code: 'DEADLINE_EXCEEDED',
      reason: 'UNKNOWN',
      message: `${endpoint} did not send the whole snapshot within ${timeoutMs} ms (${bytes} bytes received)`,
    });
  } finally {
    timer.cancel();
    await writer?.cancel();
    channel.close();
  }
}

/** Returns the size of the file. A state without revisions is upgraded first. @throws SnapshotError */
export function saveForEtcd(state: KeyValueStateMachine, output: EtcdOutput): Promise<number> {
  if (state.administration.isImporting)
    throw new SnapshotError('the cluster holds an unfinished migration; nothing was saved');
  const problem = backupProblem(state.administration.sharding, 'etcd');
  if (problem !== undefined) throw new SnapshotError(problem);
  if (state.versions === undefined) state.beginCluster();
  return saveAsEtcd(state.snapshot().view, output, realClock);
}

const brokenTransfer = (message: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'UNKNOWN', message });

function verifiedChunk(chunk: SnapshotChunk): SnapshotChunk {
  if (chunk.crc === crc32(chunk.content)) return chunk;
  throw brokenTransfer(`checksum mismatch in chunk ${chunk.number}`);
}

export interface RestoreOptions extends LoadOptions, GroupOptions {
  /** A new or empty directory. */
  readonly dataDirectory: string;
  readonly id: number;
  /** All members of the new cluster, this one included. */
  readonly peers: readonly MemberOption[];
  readonly engine: string;
  /** Added to the revision, the same for all members. Default: 1,024 × 10^9, and 0 for a file that etcd wrote. Only 0 keeps the history. */
  readonly bumpRevision?: number | undefined;
  /** Clusters that are restored with different tokens reject each other's members. */
  readonly clusterToken?: string;
}

export interface RestoredSnapshot {
  readonly through: Slot;
  readonly keys: number;
  /** The revision with which the new cluster begins. */
  readonly revision: number;
  /** Digest of the restored state (without sessions), in hexadecimal. */
  readonly digest: string;
  /** Derived from the file, the bump and the member list, so that members with different states refuse each other (R11). */
  readonly clusterId: string;
}

/**
 * Creates the data directory of one member of a new cluster from a snapshot file. Keeps the data, but no sessions.
 * @throws SnapshotError, OptionsError
 */
export async function restoreSnapshot(options: RestoreOptions): Promise<RestoredSnapshot> {
  const members = checkMembers(options.peers, options.id);
  const { dataDirectory } = options;
  const firstCreated = await mkdir(resolve(dataDirectory), { recursive: true, mode: directoryMode });
  if ((await directoryContent(dataDirectory)).length > 0) {
    throw new SnapshotError(`${dataDirectory} is not empty; choose an empty or new directory`);
  }
  try {
    return await withScratchState(dataDirectory, (scratch) => restoreWith(options, members, scratch));
  } catch (error) {
    // Only empty directories are removed.
    for (
      let path = resolve(dataDirectory);
      path.length >= (firstCreated?.length ?? Infinity);
      path = dirname(path)
    )
      await rmdir(path).catch(() => undefined);
    throw error;
  }
}

async function restoreWith(
  options: RestoreOptions,
  members: readonly Member[],
  scratch: StateFileOptions,
): Promise<RestoredSnapshot> {
  const isWhole = (options.group ?? options.opened) === undefined && (options.newerPaths ?? []).length === 0;
  const selected = isWhole ? undefined : await loadGroup(options, members, scratch);
  const { state, digest, isOwn } = selected ?? (await loadSnapshot(options, members, scratch));
  if (state.administration.isImporting)
    throw new SnapshotError(`${options.path} holds an unfinished migration`);
  const { dataDirectory, clusterToken = '', bumpRevision = isOwn ? defaultRevisionBump : 0 } = options;
  checkBump(bumpRevision, revisionOf(state));
  const { history } = state;
  state.beginCluster(bumpRevision);
  state.recordParent(history);
  const clusterId = restoredClusterId(
    `${digest}${clusterToken}${options.group ?? ''}`,
    members,
    bumpRevision,
  );
  selected?.place(clusterId, `${bumpRevision} ${clusterToken}`);
  const lock = await lockDirectory(dataDirectory);
  try {
    return await initializeDirectory(options, members, clusterId, state, scratch);
  } finally {
    await lock.release();
  }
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
    const { state } = await loadGroup({ path: opened.path, opened }, members, scratch);
    checkBump(bumpRevision, revisionOf(state));
    state.beginCluster(bumpRevision);
    return { keys: state.store.size, bytes: await saveForEtcd(state, output) };
  });

const revisionOf = (state: KeyValueStateMachine): number => state.versions?.revision ?? 0;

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
  { path, dataDirectory, id, engine, onProgress }: RestoreOptions,
  members: readonly Member[],
  clusterId: string,
  state: KeyValueStateMachine,
  scratch: StateFileOptions,
): Promise<RestoredSnapshot> {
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
    revision: revisionOf(state),
    digest: Buffer.from(digest).toString('hex'),
    clusterId,
  };
}
