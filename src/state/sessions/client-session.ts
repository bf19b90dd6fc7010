import type { CancelSignal } from '../../runtime/cancellation.js';
import type { ClientId, Session } from '../operation.js';

interface Waiting {
  isCancelled: boolean;
  readonly start: (sequence: number) => void;
  readonly fail: (error: Error) => void;
}

/**
 * Issues the sequence numbers of a client's session. Several can be open at once; all below the lowest open one are
 * acknowledged.
 */
export class SequenceWindow {
  readonly #open = new Set<number>();
  /** Waiting callers in order, from `#firstWaiting` on. Only a full window has any. */
  #waiting: Waiting[] = [];
  #firstWaiting = 0;
  #last = 0;
  #acknowledgedThrough = 0;

  constructor(private readonly size: number) {}

  /** Every sequence up to this one is settled. */
  get acknowledgedThrough(): number {
    return this.#acknowledgedThrough;
  }

  /** Returns the next sequence, or undefined while the window is full. */
  take(): number | undefined {
    if (this.#last === this.#acknowledgedThrough + this.size) return undefined;
    this.#last += 1;
    this.#open.add(this.#last);
    return this.#last;
  }

  /** Returns the next sequence. If the window is full, it abandons the oldest ones, which are then refused unless they are applied first. */
  takeOrAbandon(): number {
    for (;;) {
      const sequence = this.take();
      if (sequence !== undefined) return sequence;
      this.settle(this.#acknowledgedThrough + 1);
    }
  }

  /**
   * Resolves with the next sequence as soon as the window has room for it. Rejects with `failure()` once `signal` aborts.
   */
  wait(signal: CancelSignal | undefined, failure: () => Error): Promise<number> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) throw failure();
      const waiting: Waiting = {
        isCancelled: false,
        start: (sequence) => {
          signal?.removeEventListener('abort', cancel);
          resolve(sequence);
        },
        fail: (error) => {
          signal?.removeEventListener('abort', cancel);
          waiting.isCancelled = true;
          reject(error);
        },
      };
      const cancel = (): void => waiting.fail(failure());
      this.#waiting.push(waiting);
      signal?.addEventListener('abort', cancel);
      this.#wake();
    });
  }

  rejectWaiting(error: Error): void {
    for (const waiting of this.#waiting.splice(this.#firstWaiting)) waiting.fail(error);
  }

  /** Marks a sequence as answered or permanently abandoned. */
  settle(sequence: number): void {
    this.#open.delete(sequence);
    while (this.#acknowledgedThrough < this.#last && !this.#open.has(this.#acknowledgedThrough + 1)) {
      this.#acknowledgedThrough += 1;
    }
    this.#wake();
  }

  #wake(): void {
    for (; this.#firstWaiting < this.#waiting.length; this.#firstWaiting += 1) {
      const waiting = this.#waiting[this.#firstWaiting];
      if (waiting === undefined || waiting.isCancelled) continue;
      const sequence = this.take();
      if (sequence === undefined) break;
      waiting.start(sequence);
    }
    // Copies the others rarely, so that the cost of a call does not depend on their number.
    if (this.#firstWaiting === 0 || this.#firstWaiting * 2 < this.#waiting.length) return;
    this.#waiting = this.#waiting.slice(this.#firstWaiting);
    this.#firstWaiting = 0;
  }
}

export interface OpenedSession {
  readonly clientId: ClientId;
  readonly window: SequenceWindow;
}

/** Session fields of a request, with the current acknowledgement. */
export const sessionFor = ({ clientId, window }: OpenedSession, sequence: number): Session => ({
  clientId,
  sequence,
  acknowledgedThrough: window.acknowledgedThrough,
});

/** Opens a client's session on first use, and another after the session has ended. Concurrent callers share one. */
export class ClientSession {
  #opening: Promise<OpenedSession> | undefined;
  #opened: OpenedSession | undefined;

  /** @param open retries until the store has opened a session */
  constructor(
    private readonly open: () => Promise<ClientId>,
    private readonly sequenceWindow: number,
  ) {}

  /** Undefined while no session is open. */
  get opened(): OpenedSession | undefined {
    return this.#opened;
  }

  current(): Promise<OpenedSession> {
    this.#opening ??= this.#open();
    return this.#opening;
  }

  /** Makes the next call of `current` open another session, unless `session` was replaced already. */
  invalidate(session: OpenedSession): void {
    if (this.#opened !== session) return;
    this.#opened = undefined;
    this.#opening = undefined;
  }

  async #open(): Promise<OpenedSession> {
    try {
      this.#opened = { clientId: await this.open(), window: new SequenceWindow(this.sequenceWindow) };
      return this.#opened;
    } catch (error) {
      this.#opening = undefined;
      throw error;
    }
  }
}
