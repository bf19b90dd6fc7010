import type { CancelSignal } from '../runtime/cancellation.js';
import { InFlightMap } from '../runtime/in-flight-map.js';
import type { Caller } from './authors-wire.js';
import type { Batch } from './batch.js';
import { LogError, type LogFailure } from './errors.js';
import type { Slot } from './ids.js';
import { limits } from './limits.js';
import type { CommandObserver, LogObserver } from './observer.js';
import type { Stamp, ProposedCommand } from './replicated-log.js';

/** Each batch leaves this much room for its stamp. */
const stampLimitBytes = 64;

/** A command whose caller waits for the result. */
export interface Proposal<Result> {
  command: Uint8Array;
  readonly stamp: Stamp | undefined;
  readonly caller?: Caller | undefined;
  isQueued: boolean;
  observer: CommandObserver | undefined;
  /** See `ProposedCommand`; 0 once the proposal is settled. */
  outcomeWaitMs: number;
  readonly settle: (outcome: { readonly result: Result } | { readonly failure: LogFailure }) => void;
}

/** Commands that wait for a batch, up to 64 MiB. A refused command was never queued, so it was not executed. */
export class ProposalQueue<Result> {
  /** Cancelled proposals stay here for a while, because thousands can be cancelled at once. */
  #queued: Proposal<Result>[] = [];
  #commands = 0;
  #bytes = 0;
  #cancelledBytes = 0;
  #hasBatchLeft = false;

  constructor(private readonly observer?: LogObserver) {}

  get commands(): number {
    return this.#commands;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** @throws LogError if the command is too large or the queue is full */
  add(proposal: Proposal<Result>, signal: CancelSignal): void {
    const bytes = proposal.command.length;
    const limitBytes = limits.commandBytes - (proposal.stamp ? stampLimitBytes : 0);
    if (bytes > limitBytes) {
      const detail = `the command has ${bytes} bytes; the limit is ${limitBytes}`;
      throw new LogError({ kind: 'refused', reason: 'command-too-large', detail });
    }
    if (this.#bytes + bytes > limits.queueBytes) {
      const detail = `${this.#bytes} bytes are waiting to be proposed; the limit is ${limits.queueBytes}. Retry later`;
      throw new LogError({ kind: 'refused', reason: 'queue-full', detail });
    }
    proposal.observer = this.observer?.onQueued(signal, this.#hasBatchLeft || this.#commands === 0);
    this.#hasBatchLeft = false;
    this.#queued.push(proposal);
    this.#commands += 1;
    this.#bytes += bytes;
  }

  /** Removes a cancelled proposal. Returns whether the proposal was still queued. */
  remove(proposal: Proposal<Result>): boolean {
    if (!proposal.isQueued) return false;
    this.#take(proposal);
    this.#cancelledBytes += proposal.command.length;
    if (this.#queued.length > 2 * this.#commands || this.#cancelledBytes > limits.commandBytes) {
      this.#queued = this.#queued.filter(({ isQueued }) => isQueued);
      this.#cancelledBytes = 0;
    }
    return true;
  }

  /** Removes the oldest proposals that fit into one batch; at least one, unless the queue is empty. */
  takeBatch(): Proposal<Result>[] {
    const batch: Proposal<Result>[] = [];
    let stamped: Proposal<Result> | undefined;
    let bytes = 0;
    let end = 0;
    for (const proposal of this.#queued) {
      if (proposal.isQueued) {
        const isStamped = stamped === undefined && proposal.stamp !== undefined;
        bytes += proposal.command.length + (isStamped ? stampLimitBytes : 0);
        if (batch.length === limits.batchCommands || (batch.length > 0 && bytes > limits.batchBytes)) break;
        if (isStamped) stamped = proposal;
        this.#take(proposal);
        batch.push(proposal);
      }
      end += 1;
    }
    this.#queued = this.#queued.slice(end);
    this.#hasBatchLeft = true;
    if (stamped?.stamp) stamped.command = stamped.stamp(stamped.command);
    for (const proposal of batch) proposal.observer?.onProposed(batch.length);
    return batch;
  }

  drain(): Proposal<Result>[] {
    const all = this.#queued.splice(0).filter(({ isQueued }) => isQueued);
    for (const proposal of all) this.#take(proposal);
    return all;
  }

  #take(proposal: Proposal<Result>): void {
    proposal.isQueued = false;
    this.#commands -= 1;
    this.#bytes -= proposal.command.length;
  }
}

/**
 * Queues a command and resolves with the result of its first apply; then calls `onAnswer`. Aborting `signal` withdraws a
 * queued command. A command that already left the queue fails with outcome unknown and may still execute.
 * @throws LogError
 */
export function submit<Result>(
  queue: ProposalQueue<Result>,
  { command, signal, outcomeWaitMs = 0, stamp, caller }: ProposedCommand,
  onAnswer: () => void,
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
      stamp,
      caller,
      isQueued: true,
      observer: undefined,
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
    queue.add(proposal, signal);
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
   * Resolves the proposals of a batch with the results of its first apply. Later applies have no effect. A command without
   * a result ends with an unknown outcome: its batch was overtaken, or a faulty replica has proposed fewer commands under its number.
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
      if (proposal.outcomeWaitMs > waitedMs) isAwaited = true;
      else proposal.settle({ failure });
    }
    if (!isAwaited) this.#batches.delete(number);
  }

  failAll(failure: LogFailure): void {
    for (const number of [...this.#batches.keys()]) this.fail(number, failure);
  }
}
