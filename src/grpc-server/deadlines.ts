/**
 * Almost every call has a deadline, and ends long before it. Starting and stopping a timer for each would cost more than decoding its
 * request, so deadlines are rounded up, and the calls with the same one share a timer.
 */

/** The longest time that timers support: 24 days. */
const maxTimerMs = 2 ** 31 - 1;

interface Expiring {
  expire(): void;
}

export interface Deadline {
  readonly atMs: number;
  readonly calls: Set<Expiring>;
  readonly timer: NodeJS.Timeout;
}

export class Deadlines {
  readonly #byTime = new Map<number, Deadline>();
  /** It stays without calls, because the next call probably shares it. */
  #latest: Deadline | undefined;

  add(call: Expiring, timeoutMs: number): Deadline {
    const nowMs = performance.now();
    const stepMs = timeoutMs < 1000 ? 1 : 50;
    const atMs = Math.ceil((nowMs + timeoutMs) / stepMs) * stepMs;
    const deadline = this.#byTime.get(atMs) ?? this.#start(atMs, nowMs);
    deadline.calls.add(call);
    return deadline;
  }

  remove(call: Expiring, deadline: Deadline): void {
    deadline.calls.delete(call);
    if (deadline !== this.#latest) this.#stopIfUnused(deadline);
  }

  #start(atMs: number, nowMs: number): Deadline {
    if (this.#latest !== undefined) this.#stopIfUnused(this.#latest);
    const calls = new Set<Expiring>();
    const expire = (): void => {
      this.#byTime.delete(atMs);
      for (const call of calls) call.expire();
    };
    this.#latest = {
      atMs,
      calls,
      timer: setTimeout(expire, Math.min(Math.ceil(atMs - nowMs), maxTimerMs)).unref(),
    };
    this.#byTime.set(atMs, this.#latest);
    return this.#latest;
  }

  #stopIfUnused({ atMs, calls, timer }: Deadline): void {
    if (calls.size > 0) return;
    clearTimeout(timer);
    this.#byTime.delete(atMs);
  }
}
