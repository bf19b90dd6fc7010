import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { SimulatedEvent, VirtualTime } from './virtual-time.js';

export interface ProcessOptions {
  readonly time: VirtualTime;
  readonly name: string;
  /** Speed of the process clock; 1.05 runs 5 % fast. */
  readonly clockRate: number;
  /** Called for every timer that fires. */
  readonly onTimer: (name: string, order: number) => void;
  /** Called after each event in this process, before its promises have settled. */
  readonly onActivity: (process: SimulatedProcess) => void;
}

interface PendingTimer {
  readonly dueAt: number;
  event: SimulatedEvent;
  readonly fire: () => void;
}

/**
 * One process on a machine. Everything it does runs through `after`, so it can be paused, resumed and ended as a
 * whole. An ended process never runs again.
 */
export class SimulatedProcess {
  readonly name: string;
  readonly clock: Clock;
  onPauseChange: (change: 'pause' | 'resume') => void = () => undefined;
  readonly #options: ProcessOptions;
  readonly #timers = new Set<PendingTimer>();
  readonly #ended = new Set<() => void>();
  #deferred: (() => void)[] = [];
  #state: 'running' | 'paused' | 'ended' = 'running';
  /** Sum of all clock jumps. */
  #offsetMs = 0;
  #cpuMs = 0;

  constructor(options: ProcessOptions) {
    this.name = options.name;
    this.#options = options;
    this.clock = {
      now: () => this.#now(),
      cpuMs: () => this.#cpuMs,
      timer: (ms, callback) => this.#timer(ms, callback),
      sleep: (ms, signal) => this.#sleep(ms, signal),
    };
  }

  get state(): 'running' | 'paused' | 'ended' {
    return this.#state;
  }

  /** Runs a callback in this process after `ms` of simulated time, unless the process has ended by then. */
  after(ms: number, run: () => void): SimulatedEvent {
    const { time } = this.#options;
    return time.schedule(time.nowMs + ms, () => this.#run(run));
  }

  /** Calls `listener` when this process ends. Returns a function that removes the listener. */
  onEnd(listener: () => void): () => void {
    this.#ended.add(listener);
    return () => this.#ended.delete(listener);
  }

  /** Defers all events of this process until `resume`. */
  pause(): void {
    if (this.#state !== 'running') return;
    this.#state = 'paused';
    this.onPauseChange('pause');
  }

  /** Blocks this process with computation, which counts as its processor time. */
  work(ms: number): void {
    const { time } = this.#options;
    this.pause();
    time.schedule(time.nowMs + ms, () => {
      this.#cpuMs += ms;
      this.resume();
    });
  }

  /** Runs the deferred events in their original order. */
  resume(): void {
    if (this.#state !== 'paused') return;
    this.#state = 'running';
    this.onPauseChange('resume');
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const run of deferred) this.after(0, run);
  }

  end(): void {
    if (this.#state === 'ended') return;
    this.#state = 'ended';
    this.#deferred = [];
    for (const { event } of this.#timers) event.isCancelled = true;
    this.#timers.clear();
    for (const listener of [...this.#ended]) listener();
    this.#ended.clear();
  }

  /** Moves the clock forward. Timers become due earlier by the same amount. */
  advanceClock(byMs: number): void {
    this.#offsetMs += byMs;
    for (const timer of this.#timers) {
      timer.event.isCancelled = true;
      timer.event = this.after(this.#untilMs(timer.dueAt), timer.fire);
    }
  }

  #run(run: () => void): void {
    if (this.#state === 'ended') return;
    if (this.#state === 'paused') {
      this.#deferred.push(run);
      return;
    }
    run();
    this.#options.onActivity(this);
  }

  #now(): number {
    const { time, clockRate } = this.#options;
    return time.nowMs * clockRate + this.#offsetMs;
  }

  /** Simulated time until the process clock shows `dueAt`. */
  #untilMs(dueAt: number): number {
    return Math.max(0, (dueAt - this.#now()) / this.#options.clockRate);
  }

  #timer(ms: number, callback: () => void): Timer {
    const dueAt = this.#now() + Math.max(0, ms);
    const fire = () => {
      // A timer cancelled during a pause is still among the deferred events.
      if (!this.#timers.delete(timer)) return;
      this.#options.onTimer(this.name, timer.event.order);
      callback();
    };
    const timer: PendingTimer = { dueAt, event: this.after(this.#untilMs(dueAt), fire), fire };
    this.#timers.add(timer);
    return {
      cancel: () => {
        this.#timers.delete(timer);
        timer.event.isCancelled = true;
      },
    };
  }

  #sleep(ms: number, signal: CancelSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      if (signal?.aborted === true) {
        resolve();
        return;
      }
      const finish = () => {
        timer.cancel();
        signal?.removeEventListener('abort', finish);
        resolve();
      };
      const timer = this.#timer(ms, finish);
      signal?.addEventListener('abort', finish);
    });
  }
}
