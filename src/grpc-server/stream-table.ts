import type { Stream } from './stream.js';

const maxAbandonedStreams = 1000;
/** Bounds the cost of new maps: one stream moves for this many that are added. */
const additionsPerMove = 8;

/** The open streams of a connection, and the ids of those that the server ended first. */
export class StreamTable {
  private open = new Map<number, Stream>();
  private additions = 0;
  private readonly abandoned = new Set<number>();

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
    this.additions += 1;
    if (this.additions <= additionsPerMove * this.open.size) return;
    // A map in V8's old generation keeps deleted entries alive until a full collection.
    this.open = new Map(this.open);
    this.additions = 0;
  }

  delete(streamId: number): void {
    this.open.delete(streamId);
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
