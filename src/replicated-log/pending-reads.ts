import type { CancelSignal } from '../runtime/cancellation.js';
import { InFlightMap } from '../runtime/in-flight-map.js';
import { LogError, type LogFailure } from './errors.js';

export interface PendingRead {
  /** Resolves the read, or rejects it with `failure`. */
  readonly settle: (failure?: LogFailure) => void;
}

/** Reads that wait for the read barrier. Each is queued, or belongs to a round that confirms a read index. */
export class PendingReads {
  #queued = new Set<PendingRead>();
  /** Queued reads and those of all rounds. */
  readonly #pending = new InFlightMap<PendingRead, true>();

  hasQueued(): boolean {
    return this.#queued.size > 0;
  }

  /**
   * Queues a read, and resolves when the read is settled.
   * @throws LogError: `cancelled` if `signal` aborts, or the failure that the read is settled with
   */
  add(signal: CancelSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) throw new LogError({ kind: 'cancelled' });
      const cancel = () => read.settle({ kind: 'cancelled' });
      const read: PendingRead = {
        settle: (failure) => {
          this.#pending.delete(read);
          this.#queued.delete(read);
          signal.removeEventListener('abort', cancel);
          if (failure === undefined) resolve();
          else reject(new LogError(failure));
        },
      };
      signal.addEventListener('abort', cancel);
      this.#pending.set(read, true);
      this.#queued.add(read);
    });
  }

  /** Moves the queued reads into a new round. Later reads must wait for the next one (R7). */
  takeQueued(): ReadonlySet<PendingRead> {
    const reads = this.#queued;
    this.#queued = new Set();
    return reads;
  }

  /** Queues the reads of a failed round again, except settled ones. */
  requeue(reads: Iterable<PendingRead>): void {
    for (const read of reads) if (this.#pending.has(read)) this.#queued.add(read);
  }

  /** Queues the reads of all rounds again. */
  requeueAll(): void {
    this.requeue(this.#pending.keys());
  }

  stillPending(reads: Iterable<PendingRead>): PendingRead[] {
    return [...reads].filter((read) => this.#pending.has(read));
  }

  failAll(failure: LogFailure): void {
    for (const read of [...this.#pending.keys()]) read.settle(failure);
  }
}
