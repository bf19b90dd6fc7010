/**
 * Limits the cost of the requests in progress, as FAST TCP limits the bytes in flight. The limit settles at what completes in one and a
 * half round trips, plus a constant. Distance therefore costs no throughput, and the queues of log, peers and store hold little more than
 * that constant. A request takes longer when any of them grows, so none needs to be observed.
 */
import type { Capacity } from './lane.js';

const roundTrips = 1.5;
/** A request may take this much longer without counting as queued, because batches gather. */
const slackMs = 2;
/** The factor for each round trip. */
const fastestGrowth = 3;
const greatestCost = 8 * 2 ** 20;
/** The round trip is the shortest time that a request has taken. It can rise only after such a period. */
const periodMs = 2000;
/** Under load, only a rise by this factor and this time counts. A smaller one can come from the windows of the other replicas. */
const riseFactor = 5;
const riseMs = 20;

export class Window implements Capacity {
  limit: number;
  #roundTripMs = Infinity;
  #periodEndMs = -Infinity;
  #shortestOfPeriodMs = Infinity;
  #wasFull = false;
  #leader: unknown;

  /** @param leader its result changes with the leader, which can be at another distance */
  constructor(
    private readonly leastCost: number,
    private readonly leader: () => unknown,
  ) {
    this.limit = leastCost;
  }

  observe(cost: number, tookMs: number, nowMs: number, isFull: boolean): void {
    if (nowMs >= this.#periodEndMs) this.#beginPeriod(nowMs);
    this.#wasFull ||= isFull;
    this.#shortestOfPeriodMs = Math.min(this.#shortestOfPeriodMs, tookMs);
    this.#roundTripMs = Math.min(this.#roundTripMs, tookMs);
    const target = Math.min(greatestCost, this.leastCost + this.#factorAfter(tookMs) * this.limit);
    // A window that is not used says nothing about a larger one.
    if (target > this.limit && !isFull) return;
    this.limit += (target - this.limit) * Math.min(1, cost / this.limit);
  }

  #factorAfter(tookMs: number): number {
    const roundTripMs = this.#roundTripMs;
    const steady = Math.min(2, (roundTrips * roundTripMs + slackMs) / tookMs);
    // A burst would need many round trips to fill a long link. The window therefore grows faster while little is queued.
    const unqueued = ((roundTrips - 1) * roundTripMs) / (tookMs - roundTripMs + slackMs);
    return Math.max(steady, Math.min(fastestGrowth, unqueued));
  }

  #beginPeriod(nowMs: number): void {
    const leader = this.leader();
    const hasRisen = this.#shortestOfPeriodMs > riseFactor * this.#roundTripMs + riseMs;
    if (leader !== this.#leader) this.#roundTripMs = Infinity;
    else if (!this.#wasFull) this.#roundTripMs = this.#shortestOfPeriodMs;
    // A time under load gets no margin, or the replicas would drive each other's windows up.
    else if (hasRisen) this.#roundTripMs = this.#shortestOfPeriodMs / roundTrips;
    this.#leader = leader;
    this.#periodEndMs = nowMs + periodMs;
    this.#shortestOfPeriodMs = Infinity;
    this.#wasFull = false;
  }
}
