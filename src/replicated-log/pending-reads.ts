/**
 * Keeps the reads that wait for the read barrier. Reads that arrive before a round starts form a batch, and pass together. A batch is
 * closed when its round starts, because that round confirms nothing for a later read (R7). Each read can still be cancelled alone.
 */
import type { CancelSignal } from '../runtime/cancellation.js';
import { LogError, type LogFailure } from './errors.js';

interface PendingRead {
  readonly signal: CancelSignal;
  readonly cancel: () => void;
  readonly resolve: () => void;
  readonly reject: (error: LogError) => void;
  batch: ReadBatch;
}

/** The reads of one round. Those that have ended or were queued again are not in it any more. */
export type ReadBatch = Set<PendingRead>;

export class PendingReads {
  #queued: ReadBatch = new Set();
  #started: ReadBatch[] = [];

  hasQueued(): boolean {
    return this.#queued.size > 0;
  }

  /**
   * Queues a read, and resolves when its batch passes.
   * @throws LogError: `cancelled` if `signal` aborts, or the failure given to `failAll`
   */
  add(signal: CancelSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) throw new LogError({ kind: 'cancelled' });
      const cancel = (): void => fail(read, { kind: 'cancelled' });
      const read: PendingRead = { signal, cancel, resolve, reject, batch: this.#queued };
      signal.addEventListener('abort', cancel);
      this.#queued.add(read);
    });
  }

  /** Closes the batch of the queued reads for a new round. */
  takeQueued(): ReadBatch {
    const reads = this.#queued;
    this.#queued = new Set();
    this.#started = this.#started.filter(({ size }) => size > 0);
    this.#started.push(reads);
    return reads;
  }

  pass(batch: ReadBatch): void {
    for (const { signal, cancel, resolve } of batch) {
      signal.removeEventListener('abort', cancel);
      resolve();
    }
    batch.clear();
  }

  /** Queues the reads of a failed round again. */
  requeue(batch: ReadBatch): void {
    const reads = [...batch];
    batch.clear();
    for (const read of reads) read.batch = this.#queued.add(read);
  }

  /** Queues the reads of all rounds again. */
  requeueAll(): void {
    for (const batch of this.#started) this.requeue(batch);
  }

  failAll(failure: LogFailure): void {
    for (const batch of [...this.#started, this.#queued]) for (const read of batch) fail(read, failure);
  }
}

function fail(read: PendingRead, failure: LogFailure): void {
  read.batch.delete(read);
  read.signal.removeEventListener('abort', read.cancel);
  read.reject(new LogError(failure));
}
