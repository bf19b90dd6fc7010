const leastGatherMs = 2;
const gatherLimitMs = 32;
const nearMs = 1;

/** Of the writes of one replica, and likewise of its reads. */
export const maxInflightBatches = 32;

/**
 * Decides how long a batch waits for those in flight. A round trip that is long because of distance calls for several batches at once.
 * One that is long because the replicas are busy calls for fewer, since each costs messages and syncs.
 */
export class BatchPace {
  #shortestMs = Infinity;
  #queuedMs = 0;

  /** The time by which recent round trips have exceeded the shortest one, within limits. Batches are spread over a long round trip. */
  get gatherMs(): number {
    const spreadMs = this.#shortestMs === Infinity ? 0 : this.#shortestMs / maxInflightBatches;
    return Math.max(leastGatherMs, this.#queuedMs, Math.min(spreadMs, gatherLimitMs));
  }

  /** The same for reads. They need no sync, so among near replicas an overlap would cost more time than it saves. */
  get readGatherMs(): number {
    return this.#shortestMs < nearMs ? gatherLimitMs : this.gatherMs;
  }

  /** Records the time from submitting a batch to applying it. */
  observe(roundTripMs: number): void {
    this.#shortestMs = Math.min(this.#shortestMs, roundTripMs);
    this.#queuedMs += (Math.min(roundTripMs - this.#shortestMs, gatherLimitMs) - this.#queuedMs) / 8;
  }

  /** Another leader is at another distance. */
  reset(): void {
    this.#shortestMs = Infinity;
    this.#queuedMs = 0;
  }
}
