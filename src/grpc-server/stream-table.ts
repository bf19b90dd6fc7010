import type { Stream } from './stream.js';

const maxAbandonedStreams = 1000;
/** Bounds the cost of new maps: one stream moves for this many that are added. */
const additionsPerMove = 8;

/** A connection may have this many calls, regardless of what the other connections use. */
const guaranteedCalls = 1000;

/** The memory of the open calls of all connections of a server. */
export interface CallMemory {
  bytes: number;
  readonly limitBytes: number;
}

/** The open streams of a connection, and the ids of those that the server ended first. */
export class StreamTable {
  /** When the last open stream ended; 0 before the first. */
  lastUseMs = 0;
  private open = new Map<number, Stream>();
  private additions = 0;
  private readonly abandoned = new Set<number>();
  private bytes = 0;

  /** @param limitBytes for the open calls of this connection */
  constructor(
    private readonly limitBytes: number,
    private readonly total: CallMemory,
  ) {}

  /** Whether there is no memory for a further call. */
  get isFull(): boolean {
    if (this.open.size < guaranteedCalls) return false;
    return this.bytes >= this.limitBytes || this.total.bytes >= this.total.limitBytes;
  }

  get size(): number {
    return this.open.size;
  }

  get(streamId: number): Stream | undefined {
    return this.open.get(streamId);
  }

  /** Stays valid after `delete`, but not after `add`. */
  values(): Iterable<Stream> {
    return this.open.values();
  }

  add(stream: Stream): void {
    this.open.set(stream.id, stream);
    this.count(stream.memoryBytes);
    this.additions += 1;
    if (this.additions <= additionsPerMove * this.open.size) return;
    // A map in V8's old generation keeps deleted entries alive until a full collection.
    this.open = new Map(this.open);
    this.additions = 0;
  }

  delete(stream: Stream): void {
    if (!this.open.delete(stream.id)) return;
    this.count(-stream.memoryBytes);
    if (this.open.size === 0) this.lastUseMs = performance.now();
  }

  private count(bytes: number): void {
    this.bytes += bytes;
    this.total.bytes += bytes;
  }

  /** Records that the server ended a stream first. Frames that the client sent meanwhile are no errors. */
  abandon(streamId: number): void {
    this.abandoned.add(streamId);
    if (this.abandoned.size <= maxAbandonedStreams) return;
    const [oldest] = this.abandoned;
    if (oldest !== undefined) this.abandoned.delete(oldest);
  }

  isAbandoned(streamId: number): boolean {
    return this.abandoned.has(streamId);
  }
}
