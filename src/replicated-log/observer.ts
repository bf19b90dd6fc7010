import type { CancelSignal } from '../runtime/cancellation.js';
import type { Slot } from './ids.js';

/** Observes commands on their way through the log, for metrics and traces. It has no effect on the log, and must not throw. */
export interface LogObserver {
  /**
   * Returns an observer if the command is of interest.
   * @param signal identifies the request
   * @param isFirst whether it is the first command since the queue was empty or a batch left it
   */
  onQueued(signal: CancelSignal, isFirst: boolean): CommandObserver | undefined;
  onApplyStart(slot: Slot): void;
  onApplyEnd(commands: number): void;
}

export interface CommandObserver {
  /** Called when the command leaves the queue, in a batch of so many commands. */
  onProposed(commands: number): void;
  /** Called once. */
  onSettled(hasResult: boolean): void;
}
