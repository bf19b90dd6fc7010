import type { CancelSignal } from '../runtime/cancellation.js';
import { InFlightMap } from '../runtime/in-flight-map.js';
import type { Batch } from './batch.js';
import { LogError, type LogFailure } from './errors.js';
import type { Slot } from './ids.js';
import { limits } from './limits.js';
import type { CommandObserver, LogObserver } from './observer.js';

/** A command whose caller waits for the result. */
export interface Proposal<Result> {
  readonly command: Uint8Array;
  observer?: CommandObserver | undefined;
  /** See `ReplicatedLog.propose`; 0 once the proposal is settled. */
  outcomeWaitMs?: number;
  readonly settle: (outcome: { readonly result: Result } | { readonly failure: LogFailure }) => void;
}

/** Commands that wait for a batch, up to 64 MiB. A refused command was never queued, so it was not executed. */
export class ProposalQueue<Result> {
  readonly #queued = new InFlightMap<Proposal<Result>, true>();
  #bytes = 0;
  #hasBatchLeft = false;

  constructor(private readonly observer?: LogObserver) {}

  /** Returns the observer for the command that is added next. */
  observe(signal: CancelSignal): CommandObserver | undefined {
    const isFirst = this.#hasBatchLeft || this.#queued.size === 0;
    this.#hasBatchLeft = false;
    return this.observer?.onQueued(signal, isFirst);
  }

  get commands(): number {
    return this.#queued.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** @throws LogError if the command is too large or the queue is full */
  add(proposal: Proposal<Result>): void {
    const bytes = proposal.command.length;
    if (bytes > limits.commandBytes) {
      const detail = `the command has ${bytes} bytes; the limit is ${limits.commandBytes}`;
      throw new LogError({ kind: 'refused', reason: 'command-too-large', detail });
    }
    if (this.#bytes + bytes > limits.queueBytes) {
      const detail = `${this.#bytes} bytes are waiting to be proposed; the limit is ${limits.queueBytes}. Retry later`;
      throw new LogError({ kind: 'refused', reason: 'queue-full', detail });
    }
    this.#queued.set(proposal, true);
    this.#bytes += bytes;
  }

  /** Removes a cancelled proposal. Returns whether the proposal was still queued. */
  remove(proposal: Proposal<Result>): boolean {
    if (!this.#queued.delete(proposal)) return false;
    this.#bytes -= proposal.command.length;
    return true;
  }

  /** Removes the oldest proposals that fit into one batch; at least one, unless the queue is empty. */
  takeBatch(): Proposal<Result>[] {
    const batch: Proposal<Result>[] = [];
    let bytes = 0;
    for (const proposal of this.#queued.keys()) {
      bytes += proposal.command.length;
      if (batch.length === limits.batchCommands || (batch.length > 0 && bytes > limits.batchBytes)) break;
      batch.push(proposal);
    }
    for (const proposal of batch) {
      this.remove(proposal);
      proposal.observer?.onProposed(batch.length);
    }
    this.#hasBatchLeft = true;
    return batch;
  }

  drain(): Proposal<Result>[] {
    const all = [...this.#queued.keys()];
    for (const proposal of all) this.remove(proposal);
    return all;
  }
}

/**
 * Queues a command and resolves with the result of its first apply; then calls `onAnswer`. Aborting `signal` withdraws a
 * queued command. A command that already left the queue fails with outcome unknown and may still execute.
 * @throws LogError
 */
export function submit<Result>(
  queue: ProposalQueue<Result>,
  command: Uint8Array,
  signal: CancelSignal,
  onAnswer: () => void,
  outcomeWaitMs = 0,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) throw new LogError({ kind: 'cancelled' });
    const cancel = () => {
      const withdrawn = queue.remove(proposal);
      proposal.settle({
        failure: withdrawn ? { kind: 'cancelled' } : { kind: 'outcome-unknown', stage: 'proposed' },
      });
    };
    const proposal: Proposal<Result> = {
      command,
      observer: queue.observe(signal),
      outcomeWaitMs,
      settle: (outcome) => {
        proposal.observer?.onSettled('result' in outcome);
        proposal.observer = undefined;
        proposal.outcomeWaitMs = 0;
        signal.removeEventListener('abort', cancel);
        if ('result' in outcome) {
          resolve(outcome.result);
          onAnswer();
        } else reject(new LogError(outcome.failure));
      },
    };
    queue.add(proposal);
    signal.addEventListener('abort', cancel);
  });
}

interface InflightBatch<Result> {
  readonly proposals: readonly Proposal<Result>[];
  /** The first slot that may hold the batch. */
  slot: Slot | undefined;
}

/** Batches of this process that left the queue and are not settled, by number. */
export class InflightBatches<Result> {
  readonly #batches = new InFlightMap<number, InflightBatch<Result>>();

  add(number: number, proposals: readonly Proposal<Result>[]): void {
    this.#batches.set(number, { proposals, slot: undefined });
  }

  has(number: number): boolean {
    return this.#batches.has(number);
  }

  /** Records the first slot that may hold a batch. Every earlier slot is decided with another value. */
  proposedAt(number: number, slot: Slot): void {
    const batch = this.#batches.get(number);
    if (batch !== undefined) batch.slot = slot;
  }

  /**
   * Resolves the proposals of a batch with the results of its first apply. Later applies have no effect. A faulty replica may
   * propose fewer commands under the number of the batch; the others then end with an unknown outcome.
   */
  settle({ number }: Batch, results: readonly Result[]): void {
    const { proposals } = this.#batches.get(number) ?? { proposals: [] };
    this.#batches.delete(number);
    proposals.forEach((proposal, index) => {
      const result = results[index];
      if (result === undefined) proposal.settle({ failure: { kind: 'outcome-unknown', stage: 'proposed' } });
      else proposal.settle({ result });
    });
  }

  /** Settles the batches in slots that a snapshot covers: with recorded results, or with an unknown outcome (R12). */
  settleFromSnapshot(through: Slot, recordedResult: (command: Uint8Array) => Result | undefined): void {
    for (const [number, { proposals, slot }] of [...this.#batches]) {
      if (slot === undefined || slot > through) continue;
      this.#batches.delete(number);
      for (const proposal of proposals) {
        const result = recordedResult(proposal.command);
        if (result === undefined)
          proposal.settle({ failure: { kind: 'outcome-unknown', stage: 'proposed' } });
        else proposal.settle({ result });
      }
    }
  }

  fail(number: number, failure: LogFailure): void {
    const { proposals } = this.#batches.get(number) ?? { proposals: [] };
    this.#batches.delete(number);
    for (const proposal of proposals) proposal.settle({ failure });
  }

  /** Fails the proposals of a batch that do not wait for longer than `waitedMs`. The batch stays in flight while another one does. */
  failOverdue(number: number, waitedMs: number, failure: LogFailure): void {
    let isAwaited = false;
    for (const proposal of this.#batches.get(number)?.proposals ?? []) {
      if ((proposal.outcomeWaitMs ?? 0) > waitedMs) isAwaited = true;
      else proposal.settle({ failure });
    }
    if (!isAwaited) this.#batches.delete(number);
  }

  failAll(failure: LogFailure): void {
    for (const number of [...this.#batches.keys()]) this.fail(number, failure);
  }
}
