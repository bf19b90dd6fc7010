import type { PullSnapshotRequest, PullSnapshotResponse } from '../../../gen/synod/peer/v1/peer.js';
import { chunkFromWire, chunkToWire, headerFromWire, headerToWire } from '../../replicated-log/wire.js';
import type { Codec } from '../../rpc/peer-method.js';
import type { PullRequest, TransferChunk } from './transfer.js';

export const pullRequestCodec: Codec<PullRequest, PullSnapshotRequest> = {
  write: ({ header, body }) => ({ header: headerToWire(header), ...body }),
  read: ({ header, through, firstChunk, nextSlot, rowsAboveBytes }) => ({
    header: headerFromWire(header),
    body: {
      through,
      firstChunk,
      ...(nextSlot !== undefined && { nextSlot }),
      ...(rowsAboveBytes !== undefined && { rowsAboveBytes }),
    },
  }),
};

export const transferChunkCodec: Codec<TransferChunk, PullSnapshotResponse> = {
  write: ({ header, body }) => ({
    header: headerToWire(header),
    through: body.through,
    chunk: chunkToWire(body.chunk),
    firstSlot: body.firstSlot,
    fileBytes: body.fileBytes,
  }),
  read: ({ header, through, chunk, firstSlot, fileBytes }) => ({
    header: headerFromWire(header),
    body: {
      through,
      chunk: chunkFromWire(chunk),
      ...(firstSlot !== undefined && { firstSlot }),
      ...(fileBytes !== undefined && { fileBytes }),
    },
  }),
};
