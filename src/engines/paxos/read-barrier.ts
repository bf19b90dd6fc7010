import { LogError } from '../../replicated-log/errors.js';
import type { Slot } from '../../replicated-log/ids.js';
import { majorityOfVoters, type Epoch } from '../../replicated-log/membership.js';
import { PendingReads, type ReadBatch } from '../../replicated-log/pending-reads.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import type { Random } from '../../runtime/random.js';
import type { ReachReply } from './messages.js';
import type { PaxosPeer } from './peer.js';
import { backoffMs } from './proposer.js';

export interface ReadBarrierOptions {
  readonly peer: PaxosPeer;
  readonly clock: Clock;
  readonly random: Random;
  /** Resolves when every slot up to `slot` is applied. Missing decisions are fetched. */
  readonly whenApplied: (slot: Slot) => Promise<void>;
  readonly trace: Trace;
}

const noSlot = -1;

/**
 * The read barrier (R7). Each round asks every voter for its highest accepted slot and waits until the highest answer
 * of some majority is applied. Every write acknowledged before the round was accepted by a majority, which intersects
 * the one that answered. A later answer may lower the target, so a slot accepted only by a minority delays no read.
 * If other voters decide the next slot by then, the reads wait for another round (R17).
 *
 * One round collects answers at a time. A read that arrives after the first request of a round was sent joins the next
 * round.
 */
export class ReadBarrier {
  readonly #options: ReadBarrierOptions;
  readonly #reads = new PendingReads();
  readonly #closing = new Cancellation();
  #collecting = false;

  constructor(options: ReadBarrierOptions) {
    this.#options = options;
  }

  /**
   * Resolves when a read of the local state in the same turn reflects every write acknowledged before this call.
   * @throws LogError: `cancelled` if `signal` aborts, `closed`
   */
  wait(signal: CancelSignal): Promise<void> {
    if (this.#closing.aborted) return Promise.reject(new LogError({ kind: 'closed' }));
    const passed = this.#reads.add(signal);
    if (!this.#collecting) void this.#collect();
    return passed;
  }

  close(): void {
    this.#closing.abort();
    this.#reads.failAll({ kind: 'closed' });
  }

  /** Runs rounds while reads are queued. */
  async #collect(): Promise<void> {
    const { clock, random } = this.#options;
    this.#collecting = true;
    for (let attempt = 0; this.#reads.hasQueued();) {
      const reads = this.#reads.takeQueued();
      if (await this.#round(reads)) {
        attempt = 0;
        continue;
      }
      this.#reads.requeue(reads);
      if (this.#reads.hasQueued()) await clock.sleep(backoffMs(attempt, random), this.#closing);
      attempt += 1;
    }
    this.#collecting = false;
  }

  /**
   * Asks every voter and releases the reads once the slot of a majority is applied. Resolves with whether a majority
   * answered.
   */
  #round(reads: ReadBatch): Promise<boolean> {
    const { peer, trace } = this.#options;
    const { me, epochs } = peer.registry;
    const epoch = epochs.current;
    const majority = majorityOfVoters(epoch);
    return new Promise((resolve) => {
      const answers: number[] = [];
      let unanswered = epoch.voters.length;
      const answered = (reply: ReachReply | undefined) => {
        unanswered -= 1;
        if (reply !== undefined) {
          answers.push(reply.highestAccepted ?? noSlot);
          const lowest = answers.sort((left, right) => left - right)[majority - 1];
          if (lowest !== undefined) void this.#release(reads, lowest, epoch);
        }
        if (answers.length >= majority) resolve(true);
        else if (unanswered === 0) resolve(false);
      };
      for (const id of epoch.voters) if (id !== me) void peer.fetchHighestAccepted(id).then(answered);
      trace('barrier-asked', {});
      if (epoch.voters.includes(me)) answered(peer.localHighestAccepted());
    });
  }

  async #release(reads: ReadBatch, slot: number, asked: Epoch): Promise<void> {
    const { peer, whenApplied, trace } = this.#options;
    await whenApplied(slot);
    if (this.#closing.aborted || reads.size === 0) return;
    if (peer.registry.epochs.at(slot + 1)?.number !== asked.number) {
      this.#reads.requeue(reads);
      if (!this.#collecting) void this.#collect();
      return;
    }
    trace('barrier-passed', { reach: slot, readers: reads.size });
    this.#reads.pass(reads);
  }
}
