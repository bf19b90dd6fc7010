import type { CommitObserver } from '../../replica/state-file/keeper.js';
import { Histogram } from '../../runtime/histogram.js';

/**
 * Measures for how long each commit to the state file holds back writes. A commit of etcd blocks writes from its start to its end, and
 * etcd's alert assumes so. A commit here is much larger, and runs in the background unless writes outrun it.
 */
export class CommitTimes implements CommitObserver {
  readonly delaysMs = new Histogram();
  /** Of the pauses that have ended since the last commit. */
  #pausedMs = 0;
  #pauseStartMs: number | undefined;

  constructor(private readonly nowMs: () => number = () => performance.now()) {}

  onPace(isPaused: boolean): void {
    if (isPaused) this.#pauseStartMs ??= this.nowMs();
    else this.#endPause();
  }

  onCommitEnd(): void {
    this.#endPause();
    this.delaysMs.record(this.#pausedMs);
    this.#pausedMs = 0;
  }

  #endPause(): void {
    if (this.#pauseStartMs === undefined) return;
    this.#pausedMs += this.nowMs() - this.#pauseStartMs;
    this.#pauseStartMs = undefined;
  }
}
