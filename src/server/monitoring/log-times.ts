import type { CommandObserver, LogObserver } from '../../replicated-log/observer.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { Histogram } from '../../runtime/histogram.js';

/** Readings of `performance.now`. */
export interface Interval {
  readonly startMs: number;
  readonly endMs: number;
}

/** The stages of one command. Those that it has not reached at this replica are undefined. */
export interface CommandTimes {
  readonly queue: Interval;
  readonly agree: (Interval & { readonly commands: number }) | undefined;
  /** The last sync of the local log within `agree`. */
  readonly sync: Interval | undefined;
  readonly apply: (Interval & { readonly slot: number }) | undefined;
}

/** The signal of a request that is traced. The signal is the only part of a call that reaches the log. */
export class TracedSignal implements CancelSignal {
  constructor(
    private readonly signal: CancelSignal,
    readonly onCommand: (times: CommandTimes) => void,
  ) {}

  get aborted(): boolean {
    return this.signal.aborted;
  }

  addEventListener(type: 'abort', listener: () => void): void {
    this.signal.addEventListener(type, listener);
  }

  removeEventListener(type: 'abort', listener: () => void): void {
    this.signal.removeEventListener(type, listener);
  }
}

/** Measures the stages of writes. Reads the clock for one command of each batch, and for those that are traced. */
export class LogTimes implements LogObserver {
  readonly queueMs = new Histogram();
  readonly agreeMs = new Histogram();
  readonly applyMs = new Histogram();
  readonly syncMs = new Histogram();
  readonly stateCommitMs = new Histogram();
  readonly batchCommands = new Histogram([1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024]);
  readonly #lastApply = { slot: 0, startMs: 0, endMs: 0 };
  readonly #lastSync = { startMs: 0, endMs: 0 };
  #syncStartMs: number | undefined;
  #commitStartMs = 0;

  /** Age of the running sync. A disk that hangs adds nothing to `syncMs`. */
  get runningSyncMs(): number {
    return this.#syncStartMs === undefined ? 0 : performance.now() - this.#syncStartMs;
  }

  onQueued(signal: CancelSignal, isFirst: boolean): CommandObserver | undefined {
    return isFirst || signal instanceof TracedSignal ? this.#follow(signal, isFirst) : undefined;
  }

  onApplyStart(slot: number): void {
    this.#lastApply.slot = slot;
    this.#lastApply.startMs = performance.now();
  }

  onApplyEnd(commands: number): void {
    const apply = this.#lastApply;
    apply.endMs = performance.now();
    if (commands === 0) return;
    this.applyMs.record(apply.endMs - apply.startMs);
    this.batchCommands.record(commands);
  }

  /** Receives the named points of the storage, which writes one frame of the log and one commit of the state file at a time. */
  onStorageEvent(event: string): void {
    if (event === 'frame-begun') this.#syncStartMs = performance.now();
    else if (event === 'state-commit-begun') this.#commitStartMs = performance.now();
    else if (event === 'state-committed') this.stateCommitMs.record(performance.now() - this.#commitStartMs);
    else if (event === 'frame-synced' && this.#syncStartMs !== undefined) {
      const endMs = performance.now();
      this.syncMs.record(endMs - this.#syncStartMs);
      this.#lastSync.startMs = this.#syncStartMs;
      this.#lastSync.endMs = endMs;
      this.#syncStartMs = undefined;
    }
  }

  #follow(signal: CancelSignal, isCounted: boolean): CommandObserver {
    const queuedMs = performance.now();
    let proposedMs: number | undefined;
    let commands = 0;
    return {
      onProposed: (count) => {
        proposedMs = performance.now();
        commands = count;
      },
      onSettled: (hasResult) => {
        // A command gets its result in the turn in which its slot is applied, so that is the last apply.
        const isApplied = hasResult && this.#lastApply.startMs >= (proposedMs ?? Infinity);
        const endMs = isApplied ? this.#lastApply.startMs : performance.now();
        if (isCounted) {
          this.queueMs.record((proposedMs ?? endMs) - queuedMs);
          if (proposedMs !== undefined) this.agreeMs.record(endMs - proposedMs);
        }
        if (!(signal instanceof TracedSignal)) return;
        signal.onCommand({
          queue: { startMs: queuedMs, endMs: proposedMs ?? endMs },
          agree: proposedMs === undefined ? undefined : { startMs: proposedMs, endMs, commands },
          sync: this.#lastSync.startMs >= (proposedMs ?? Infinity) ? { ...this.#lastSync } : undefined,
          apply: isApplied ? { ...this.#lastApply } : undefined,
        });
      },
    };
  }
}
