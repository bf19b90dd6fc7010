import type { Envelope } from '../../replicated-log/header.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { SnapshotChunk } from '../../replicated-log/snapshot-chunks.js';
import type { StreamCall } from '../../rpc/call.js';

/** Requests a snapshot, or the rest of an interrupted transfer. */
export interface PullRequest {
  /** The slot of the interrupted snapshot; undefined requests a new one. */
  readonly through: Slot | undefined;
  /** The first missing chunk. */
  readonly firstChunk: number;
  /** Set if the log from this slot on would do in place of a snapshot. */
  readonly nextSlot?: Slot | undefined;
  /** Set if the rows of a state file would do for a store above this size. */
  readonly rowsAboveBytes?: number | undefined;
}

/** One chunk of the snapshot of slot `through`. */
export interface TransferChunk {
  readonly through: Slot;
  readonly chunk: SnapshotChunk;
  /** Set if the chunk is no part of a snapshot, but a `LogPart` from this slot on. */
  readonly firstSlot?: Slot | undefined;
  /** Set if the chunk has rows of a state file of about this size; see `RowChunks`. */
  readonly fileBytes?: number | undefined;
}

export interface SnapshotLink {
  readonly pullSnapshot: StreamCall<Envelope<PullRequest>, Envelope<TransferChunk>>;
}
