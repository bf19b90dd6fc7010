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
  #lastSync: Interval = { startMs: 0, endMs: 0 };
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
      this.#lastSync = { startMs: this.#syncStartMs, endMs: performance.now() };
      this.#syncStartMs = undefined;
      this.syncMs.record(lengthOf(this.#lastSync));
    }
  }

  #follow(signal: CancelSignal, isCounted: boolean): CommandObserver {
    const queuedMs = performance.now();
    let proposal: Proposal | undefined;
    return {
      onProposed: (commands) => (proposal = { startMs: performance.now(), commands }),
      onSettled: (hasResult) => {
        const times = this.#timesOf(queuedMs, proposal, hasResult);
        if (signal instanceof TracedSignal) signal.onCommand(times);
        if (!isCounted) return;
        this.queueMs.record(lengthOf(times.queue));
        if (times.agree !== undefined) this.agreeMs.record(lengthOf(times.agree));
      },
    };
  }

  /** A command gets its result in the turn in which its slot is applied, so that is the last apply. */
  #timesOf(queuedMs: number, proposal: Proposal | undefined, hasResult: boolean): CommandTimes {
    const queue = { startMs: queuedMs, endMs: proposal?.startMs ?? performance.now() };
    if (proposal === undefined) return { queue, agree: undefined, sync: undefined, apply: undefined };
    const { startMs, commands } = proposal;
    const apply = hasResult && this.#lastApply.startMs >= startMs ? { ...this.#lastApply } : undefined;
    const sync = this.#lastSync.startMs >= startMs ? this.#lastSync : undefined;
    return { queue, agree: { startMs, endMs: apply?.startMs ?? performance.now(), commands }, sync, apply };
  }
}

interface Proposal {
  readonly startMs: number;
  readonly commands: number;
}

const lengthOf = ({ startMs, endMs }: Interval): number => endMs - startMs;
