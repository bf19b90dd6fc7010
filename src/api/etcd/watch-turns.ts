/**
 * Lets the watches of a stream take turns while its client reads more slowly than events are found. The feed reads the history in order,
 * so the watch that is furthest behind would otherwise fill the stream each time. In a round, each held watch sends one response.
 *
 * Only the order between watches is chosen here. A watch that must wait is paused in the feed, and later reads the same events again.
 */
import type { Clock, Timer } from '../../runtime/clock.js';

/** A stream with room waits this long for a watch whose turn it is. Its events can be in a group that is down. */
const turnLimitMs = 100;

export interface WatchTurnsOptions<Watch> {
  readonly clock: Clock;
  /** Whether the client has taken enough for held watches to go on. */
  readonly hasRoom: () => boolean;
  readonly resume: (watch: Watch) => void;
}

export class WatchTurns<Watch> {
  readonly #options: WatchTurnsOptions<Watch>;
  /** Held watches that have not had their turn in this round. */
  readonly #waiting = new Set<Watch>();
  /** Watches for whose turn the feed is reading. */
  readonly #resumed = new Set<Watch>();
  /** Watches that have had their turn. */
  readonly #served = new Set<Watch>();
  /** Those of them that are held until the next round. */
  readonly #deferred = new Set<Watch>();
  #timer: Timer | undefined;

  constructor(options: WatchTurnsOptions<Watch>) {
    this.#options = options;
  }

  maySend(watch: Watch): boolean {
    return !this.#served.has(watch) || this.#waiting.size + this.#resumed.size + this.#deferred.size === 0;
  }

  hold(watch: Watch): void {
    this.#resumed.delete(watch);
    if (this.#served.has(watch)) this.#deferred.add(watch);
    else this.#waiting.add(watch);
    this.#limitTurn();
  }

  onServed(watch: Watch): void {
    this.#release(watch);
    this.#served.add(watch);
  }

  delete(watch: Watch): void {
    this.#release(watch);
    this.#served.delete(watch);
  }

  /** Resumes the watches whose turn it is, if the stream has room. Must not be called while the feed delivers. */
  proceed(): void {
    if (this.#waiting.size + this.#deferred.size === 0 || !this.#options.hasRoom()) return;
    const isRoundOver = this.#waiting.size + this.#resumed.size === 0;
    if (isRoundOver) this.#served.clear();
    const held = isRoundOver ? this.#deferred : this.#waiting;
    const next = [...held];
    held.clear();
    for (const watch of next) this.#resumed.add(watch);
    if (next.length > 0) this.#cancelTimer();
    for (const watch of next) this.#options.resume(watch);
    this.#limitTurn();
  }

  close(): void {
    this.#waiting.clear();
    this.#deferred.clear();
    this.#cancelTimer();
  }

  #release(watch: Watch): void {
    this.#waiting.delete(watch);
    this.#resumed.delete(watch);
    this.#deferred.delete(watch);
  }

  #limitTurn(): void {
    const { clock, hasRoom } = this.#options;
    if (this.#deferred.size === 0 || !hasRoom()) return;
    this.#timer ??= clock.timer(turnLimitMs, () => {
      this.#timer = undefined;
      this.#resumed.clear();
      this.proceed();
    });
  }

  #cancelTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
