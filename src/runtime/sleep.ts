/**
 * Each timer that fires wakes a process, which costs more than the work of most periodic checks. A replica without work therefore sleeps:
 * its periodic timers wait for the next round of Hellos, and fire together. Any work restores their usual pace at once.
 */
import type { Clock, Timer } from './clock.js';

/** The timers of periodic work. A `Clock` is one that never sleeps. */
export interface PeriodicClock {
  now(): number;
  /** @param callback gets the time by which a sleep has postponed it, which is no stall of the process */
  timer(ms: number, callback: (sleptMs?: number) => void): Timer;
}

/** A replica falls asleep after this many rounds without work. */
export const quietRounds = 6;
/** Long work, such as the transfer of a snapshot, goes on without further requests. It shows in the share of one CPU. */
const quietCpuShare = 0.05;

interface Postponed {
  readonly periodMs: number;
  readonly dueMs: number;
  readonly callback: (sleptMs: number) => void;
  resumed?: Timer;
}

export class Sleep implements PeriodicClock {
  readonly #postponed = new Set<Postponed>();
  #quietRounds = 0;
  #hasWorked = false;
  #lastRound = { ms: 0, cpuMs: 0, nextMs: 0 };

  constructor(private readonly clock: Pick<Clock, 'now' | 'cpuMs' | 'timer'>) {}

  get isAsleep(): boolean {
    return this.#quietRounds >= quietRounds;
  }

  now(): number {
    return this.clock.now();
  }

  timer(ms: number, callback: (sleptMs?: number) => void): Timer {
    if (!this.isAsleep) return this.clock.timer(ms, callback);
    const timer: Postponed = { periodMs: ms, dueMs: this.now() + ms, callback };
    this.#postponed.add(timer);
    return {
      cancel: () => {
        this.#postponed.delete(timer);
        timer.resumed?.cancel();
      },
    };
  }

  /** Reports work. This is cheap enough for each request. */
  wake(): void {
    this.#hasWorked = true;
    this.#quietRounds = 0;
    if (this.#postponed.size > 0) this.#resumeTimers();
  }

  /** To be called at each round of Hellos. @param intervalMs the longest time until the next one, unless the process stalls */
  onRound(maySleep: boolean, intervalMs: number): void {
    const before = this.#lastRound;
    const ms = this.now();
    const cpuMs = this.clock.cpuMs?.() ?? 0;
    if (!maySleep || cpuMs - before.cpuMs > quietCpuShare * (ms - before.ms)) this.wake();
    const stallMs = this.#stallMs;
    this.#lastRound = { ms, cpuMs, nextMs: ms + intervalMs };
    if (!this.#hasWorked) this.#quietRounds += 1;
    this.#hasWorked = false;
    // A callback can cancel other timers, or wake the replica.
    for (const timer of [...this.#postponed])
      if (timer.dueMs <= ms && this.#postponed.delete(timer))
        timer.callback(Math.max(0, ms - timer.dueMs - stallMs));
  }

  /** How late the next round is. The timers must not take that for sleep. */
  get #stallMs(): number {
    return Math.max(0, this.now() - this.#lastRound.nextMs);
  }

  /** Each timer fires when it would have if it had been repeated all along, so a failure is handled as fast as without a sleep. */
  #resumeTimers(): void {
    const nowMs = this.now();
    const stallMs = this.#stallMs;
    for (const timer of this.#postponed) {
      const { periodMs, dueMs, callback } = timer;
      const sleptMs = nowMs > dueMs ? periodMs * Math.ceil((nowMs - dueMs) / periodMs) : 0;
      timer.resumed = this.clock.timer(dueMs + sleptMs - nowMs, () =>
        callback(Math.max(0, sleptMs - stallMs)),
      );
    }
    this.#postponed.clear();
  }
}
