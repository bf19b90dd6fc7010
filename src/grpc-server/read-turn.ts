/** Leaves time for timers and other sockets, which would otherwise wait when thousands of requests arrive at once. */
const turnLimitMs = 10;

/** Noticing the end of a turn costs more than reading a short message, so that begins only after this much work. */
const unmeasuredLimitMs = 1;

/** Stands for the work that follows a chunk in microtasks. */
const chunkOverheadMs = 0.05;

/** One pass of the event loop, in which the connections of a server read requests for a limited time. */
export class ReadTurn {
  private startMs: number | undefined;
  private unmeasuredMs = 0;

  /** Must be called after each chunk, with the time at which its reading began. */
  isOverAfter(chunkStartMs: number): boolean {
    const nowMs = performance.now();
    if (this.startMs === undefined) {
      this.unmeasuredMs += chunkOverheadMs + nowMs - chunkStartMs;
      if (this.unmeasuredMs < unmeasuredLimitMs) return false;
      this.unmeasuredMs = 0;
      this.startMs = chunkStartMs;
      setImmediate(() => (this.startMs = undefined));
    }
    if (nowMs - this.startMs <= turnLimitMs) return false;
    // After a full turn, the next one is measured from its start.
    this.unmeasuredMs = unmeasuredLimitMs;
    return true;
  }
}
