import { createHash } from 'node:crypto';
import type { SnapshotResponse } from '../../../gen/etcdserverpb/rpc.js';
import { etcdFile } from '../../etcd-data/export.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { closedForImport } from '../caller.js';
import { apiVersion } from './maintenance.js';
import type { TransferChunk } from '../../replica/snapshots/transfer.js';
import { SnapshotEncoder } from '../../storage/snapshots/encoder.js';
import { hashPadding } from '../../storage/snapshots/format.js';

/** The state in etcd's format. Before state version 4 it has no revisions, and is sent in Synod's format. */
export async function* etcdSnapshot(
  replica: Pick<ServiceBackend, 'save' | 'stateToSave'>,
  signal: CancelSignal,
  clock: Clock,
): AsyncGenerator<SnapshotResponse> {
  const state = await replica.stateToSave?.(signal);
  if (state?.store.versions === undefined) {
    yield* ownSnapshot(replica.save(signal));
    return;
  }
  if (state.administration.isImporting) throw closedForImport();
  for await (const { bytes, remainingBytes } of etcdFile(state, clock))
    yield { ...responseWith(bytes), remainingBytes: BigInt(remainingBytes) };
}

/**
 * The snapshot file that `synod snapshot save` writes, in messages. Clients of etcd expect the SHA-256 hash of the file in the last
 * one, and refuse a file in which it does not follow a whole number of sectors.
 */
async function* ownSnapshot(chunks: AsyncIterable<TransferChunk>): AsyncGenerator<SnapshotResponse> {
  const hash = createHash('sha256');
  const encoder = new SnapshotEncoder();
  const hashed = (blob: Uint8Array): SnapshotResponse => {
    hash.update(blob);
    return responseWith(blob);
  };
  for await (const { through, chunk } of chunks) {
    if (chunk.number === 0) yield hashed(encoder.header(through));
    yield hashed(encoder.chunk(chunk.content));
  }
  yield hashed(encoder.footer());
  yield hashed(Buffer.alloc(hashPadding(encoder.bytes)));
  yield responseWith(hash.digest());
}

const responseWith = (blob: Uint8Array): SnapshotResponse => ({
  header: undefined,
  // Unknown, because the state is encoded while it is sent.
  remainingBytes: 0n,
  blob: Buffer.from(blob),
  version: apiVersion,
});
