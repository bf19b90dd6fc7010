import { CallError } from '../../rpc/call-error.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';

export const deadlineExceeded = new CallError({
  code: 'DEADLINE_EXCEEDED',
  reason: 'UNKNOWN',
  message: 'Deadline exceeded',
});

/**
 * The deadline of the operations in a frame that have the same timeout. Its signal withdraws those that are not proposed yet, as the
 * signal of a unary call does.
 */
export class SharedDeadline {
  readonly signal = new Cancellation();
  hasExpired = false;
  readonly #atMs: number;
  readonly #timer: Timer;
  #operations = 0;

  constructor(
    readonly timeoutMs: number,
    private readonly stream: CancelSignal,
    private readonly clock: Clock,
  ) {
    this.#atMs = clock.now() + timeoutMs;
    this.#timer = clock.timer(timeoutMs, () => {
      this.hasExpired = true;
      this.#abort();
    });
    stream.addEventListener('abort', this.#abort);
    if (stream.aborted) this.#abort();
  }

  get remainingMs(): number {
    return this.#atMs - this.clock.now();
  }

  /** All operations must be added before the first one ends. */
  add(): void {
    this.#operations += 1;
  }

  remove(): void {
    this.#operations -= 1;
    if (this.#operations > 0) return;
    this.#timer.cancel();
    this.stream.removeEventListener('abort', this.#abort);
  }

  readonly #abort = (): void => {
    this.#timer.cancel();
    this.signal.abort();
  };
}
