import { CallError } from '../rpc/call-error.js';
import type { CancelSignal } from '../runtime/cancellation.js';
import type { Clock } from '../runtime/clock.js';

/** Requests that run at the same time: as many as end within this time, and at least the minimum. More would only take longer. */
const runningTimeMs = 100;
const minimumRunning = 1024;
/** A request that has waited for so long is late, and refused soon. Clerks try another replica after a second. */
const waitLimitMs = 750;
const checkIntervalMs = 50;
/** Late requests that are refused for each one that has ended: clients may repeat them at once, and answers must keep most of the time. */
const refusalsPerAnswer = 0.25;
/** Part of the waiting requests that may be refused in each check in any case. */
const refusedPart = 0.025;

export const waitingLimitBytes = 64 * 1024 * 1024;
/** Estimated memory of a waiting request without its key and value. */
export const requestOverheadBytes = 1024;

interface WaitingRequest {
  readonly sinceMs: number;
  readonly bytes: number;
  readonly signal: CancelSignal;
  readonly start: () => void;
  readonly refuse: (error: CallError) => void;
}

/**
 * Limits the requests that run at the same time. Further ones wait, and clients take turns, so a client with few requests is served
 * soon, however many others send. If the requests of a client are late, its latest is next: under a lasting overload, most others would
 * be late too. A request is refused before anything is proposed, so it was certainly not executed.
 */
export class RequestQueue {
  readonly #clock: Clock;
  #running = 0;
  #runningLimit = minimumRunning;
  /** Waiting requests of each client, in order. The first client is next. */
  readonly #waiting = new Map<object, WaitingRequest[]>();
  #waitingCount = 0;
  #waitingBytes = 0;
  /** Time of the last check. Exact enough, and each request costs no look at the clock. */
  #nowMs = 0;
  #isCheckDue = false;
  /** Requests that have ended since the last check. */
  #ended = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a request as running if it may start at once. */
  tryStart(): boolean {
    if (this.#running >= this.#runningLimit || this.#waiting.size > 0) return false;
    this.#running += 1;
    return true;
  }

  /**
   * Resolves when the request may start, and counts it as running.
   * @param textBytes of key and value
   * @throws CallError if it waits for too long, too many wait, or it was cancelled
   */
  wait(client: object, textBytes: number, signal: CancelSignal): Promise<void> {
    const bytes = requestOverheadBytes + textBytes;
    return new Promise((start, refuse) => {
      if (this.#waitingBytes + bytes > waitingLimitBytes) throw tooBusy;
      if (!this.#isCheckDue) this.#checkLater();
      const request = { sinceMs: this.#nowMs, bytes, signal, start, refuse };
      const requests = this.#waiting.get(client);
      if (requests === undefined) this.#waiting.set(client, [request]);
      else requests.push(request);
      this.#waitingCount += 1;
      this.#waitingBytes += bytes;
    });
  }

  /** A request has ended. Starts the next one. */
  end(): void {
    this.#running -= 1;
    this.#ended += 1;
    while (this.#waiting.size > 0 && this.#running < this.#runningLimit) this.#startNext();
  }

  #startNext(): void {
    const [next] = this.#waiting;
    if (next === undefined) return;
    const [client, requests] = next;
    const isLate = this.#isLate(requests[0]);
    const request = this.#removed(client, requests, isLate ? requests.pop() : requests.shift());
    if (requests.length > 0) {
      // The other clients have their turn first.
      this.#waiting.delete(client);
      this.#waiting.set(client, requests);
    }
    if (request === undefined) return;
    if (request.signal.aborted) request.refuse(cancelled);
    else {
      this.#running += 1;
      request.start();
    }
  }

  #isLate(request: WaitingRequest | undefined): boolean {
    return request !== undefined && this.#nowMs - request.sinceMs >= waitLimitMs;
  }

  /** Counts a request that was removed from those of its client. */
  #removed(
    client: object,
    requests: readonly WaitingRequest[],
    request: WaitingRequest | undefined,
  ): WaitingRequest | undefined {
    this.#waitingCount -= 1;
    this.#waitingBytes -= request?.bytes ?? 0;
    if (requests.length === 0) this.#waiting.delete(client);
    return request;
  }

  /** Follows the rate slowly, because requests often end many at a time. */
  #adjustLimit(): void {
    // The checks of a busy process are late.
    const elapsedMs = Math.max(checkIntervalMs, this.#clock.now() - this.#nowMs);
    const endedInTime = (this.#ended * runningTimeMs) / elapsedMs;
    this.#runningLimit = Math.max(minimumRunning, 0.8 * this.#runningLimit + 0.2 * endedInTime);
  }

  #checkLater(): void {
    this.#isCheckDue = true;
    this.#nowMs = this.#clock.now();
    this.#ended = 0;
    this.#clock.timer(checkIntervalMs, () => {
      this.#adjustLimit();
      this.#nowMs = this.#clock.now();
      let refusals = Math.max(refusalsPerAnswer * this.#ended, refusedPart * this.#waitingCount);
      for (const [client, requests] of this.#waiting) {
        for (; refusals > 0 && this.#isLate(requests[0]); refusals -= 1)
          this.#removed(client, requests, requests.shift())?.refuse(tooBusy);
      }
      this.#isCheckDue = this.#waiting.size > 0 || this.#runningLimit > minimumRunning;
      if (this.#isCheckDue) this.#checkLater();
    });
  }
}

const cancelled = new CallError({
  code: 'UNAVAILABLE',
  reason: 'NOT_PROPOSED',
  message: 'not executed: the request was cancelled while queued',
});

/** Created once, because many calls get it when there is no time to spare. */
export const tooBusy = new CallError({
  code: 'RESOURCE_EXHAUSTED',
  reason: 'QUEUE_FULL',
  message: 'not executed: too many requests are queued at this replica; retry later',
  retryAfterMs: waitLimitMs,
});
