import { basename, dirname, resolve } from 'node:path';
import { SnapshotServiceService as definition } from '../../gen/synod/snapshot/v1/snapshot.js';
import { saveAsEtcd, type EtcdOutput } from '../etcd-data/save.js';
import { realClock } from '../nodejs/clock.js';
import { nodeDisk } from '../nodejs/disk.js';
import { IncomingState, type StateFileOptions } from '../replica/state-file/incoming.js';
import type { Slot } from '../replicated-log/ids.js';
import { isKeepalive, type SnapshotChunk } from '../replicated-log/snapshot-chunks.js';
import { chunkFromWire } from '../replicated-log/wire.js';
import { parseAddress } from '../rpc/address.js';
import { CallError } from '../rpc/call-error.js';
import { openQuietChannel, streamCall } from '../rpc/channel.js';
import { openClientChannel, type ClientCredentials } from '../rpc/client-channel.js';
import type { Timer } from '../runtime/clock.js';
import { isProvenCopy } from '../state/import/steps.js';
import { defaultSessionParameters } from '../state/limits.js';
import { KeyValueStateMachine } from '../state/machine.js';
import { emptyStore } from '../state/mvcc/store.js';
import { tallyFor } from '../state/mvcc/tally.js';
import { backupProblem } from '../state/shards/holdings.js';
import { beginSnapshotFile, type SnapshotFileWriter } from '../storage/snapshots/files.js';
import { crc32 } from '../runtime/crc32.js';
import { SnapshotError } from './restore/errors.js';
import { withScratchState } from '../bootstrap/scratch-state.js';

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
  // Another replica would have to start again, so a short silence must not end the transfer.
  const channel = openClientChannel(parseAddress(endpoint), credentials, [], openQuietChannel);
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
        if (state.administration.source !== undefined && !isProvenCopy(state.administration))
          throw brokenTransfer('the copy of etcd is incomplete, or has not been compared yet');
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
  state.ensureRevisions();
  return saveAsEtcd(state.snapshot().view, output, realClock);
}

const brokenTransfer = (message: string): CallError =>
  new CallError({ code: 'UNAVAILABLE', reason: 'UNKNOWN', message });

function verifiedChunk(chunk: SnapshotChunk): SnapshotChunk {
  if (chunk.crc === crc32(chunk.content)) return chunk;
  throw brokenTransfer(`checksum mismatch in chunk ${chunk.number}`);
}
