/**
 * The read barrier (R7), similar to ReadIndex in Raft. The leader records the decided index, at least the end of the log
 * that it adopted. Once a majority confirms that its promise is still this leader's ballot, no other leader can have decided
 * more. A follower asks the leader for this index. Reads continue when the local log is applied up to the index. Nothing is
 * written to disk.
 *
 * One round runs at a time. A read or a request that arrives after the first message of a round was sent joins the next
 * round. A request needs no round if its sender and the leader are a majority, because it carries the sender's promise.
 */
import { compareBallots } from '../../replicated-log/ballot.js';
import { firstNumber } from '../../replicated-log/batch.js';
import { LogError, type LogFailure } from '../../replicated-log/errors.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { includesMajority } from '../../replicated-log/membership.js';
import { PendingReads, type ReadBatch } from '../../replicated-log/pending-reads.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import type { ReadIndexRequest } from './messages.js';
import type { OmnipaxosPeer } from './peer.js';

export interface ReadBarrierOptions {
  readonly peer: OmnipaxosPeer;
  readonly clock: Clock;
  readonly whenApplied: (slot: Slot) => Promise<void>;
  /** Why a read fails now; undefined if it may wait for a leader. */
  readonly refusal: () => LogFailure | undefined;
  readonly trace: Trace | undefined;
}

/** A round that determines the read index of some reads. */
interface Round {
  /** A leader collects confirmations, and a follower asks its leader. */
  readonly kind: 'confirming' | 'asking';
  readonly number: number;
  readonly epoch: number;
  readonly reads: ReadBatch;
  /** At the leader: the requests of followers, with their numbers. */
  readonly requests: readonly (readonly [ReplicaId, number])[];
  /** At the leader: everything acknowledged before the round started is below this slot. */
  readonly end: Slot;
  readonly confirmed: ReplicaId[];
}

export class ReadBarrier {
  readonly #options: ReadBarrierOptions;
  readonly #reads = new PendingReads();
  /** Requests of followers that wait for the next round. */
  readonly #requests = new Map<ReplicaId, number>();
  #round: Round | undefined;
  #lastNumber: number;
  /**
   * The peers that were the first to confirm, with this replica a majority. Only they are asked, until the next election timeout or
   * until one of them is disconnected: a message costs more processor time than everything else that a read needs.
   */
  #confirmers: readonly ReplicaId[] | undefined;
  #isBeginDue = false;
  #closed = false;

  constructor(options: ReadBarrierOptions) {
    this.#options = options;
    const { peer } = options;
    // An answer to a request of an earlier start may still arrive.
    this.#lastNumber = firstNumber(peer.registry);
    peer.onCoreEvent((event) => {
      if (event.kind === 'confirmed') this.#confirmed(event.peer, event.number);
      else if (event.kind === 'synchronized') this.restart();
      else if (event.kind === 'disconnected') this.#askAll();
      else if (event.kind === 'client-message') {
        const { message } = event;
        if (message.kind === 'read-index-request') this.#requested(event.peer, message);
        else if (message.kind === 'read-index') this.#received(message.number, message.end);
      }
    });
    peer.onLeadershipChange(() => this.restart());
    peer.onTick(() => {
      this.#askAll();
      this.#beginSoon();
    });
  }

  /**
   * Resolves when a read of the local state in the same turn reflects every write acknowledged before this call.
   * @throws LogError: `not-leader`, `cancelled` if `signal` aborts, `closed`
   */
  wait(signal: CancelSignal): Promise<void> {
    if (this.#closed) return Promise.reject(new LogError({ kind: 'closed' }));
    const refusal = this.#options.refusal();
    if (refusal !== undefined) return Promise.reject(new LogError(refusal));
    const passed = this.#reads.add(signal);
    this.#beginSoon();
    return passed;
  }

  /** Starts a new round for all pending reads, because the leader has changed. Rejects them if they may not wait. */
  restart(): void {
    // The confirmations were for another ballot, and the recorded index may never be applied.
    this.#reads.requeueAll();
    this.#round = undefined;
    this.#confirmers = undefined;
    this.#requests.clear();
    const refusal = this.#options.refusal();
    if (refusal !== undefined) this.#reads.failAll(refusal);
    this.#beginSoon();
  }

  close(): void {
    this.#closed = true;
    this.#round = undefined;
    this.#reads.failAll({ kind: 'closed' });
  }

  /** Starts a round at the end of this turn, so that all reads of the turn share it, unless one is running or nothing waits. */
  #beginSoon(): void {
    if (this.#isBeginDue || this.#round !== undefined) return;
    if (!this.#reads.hasQueued() && this.#requests.size === 0) return;
    this.#isBeginDue = true;
    this.#options.clock.timer(0, () => this.#begin());
  }

  #begin(): void {
    const { peer, trace } = this.#options;
    const { core, registry } = peer;
    const ballot = core.submissionBallot;
    this.#isBeginDue = false;
    if (this.#closed || ballot === undefined) return;
    this.#lastNumber += 1;
    this.#round = {
      kind: ballot.replica === registry.me ? 'confirming' : 'asking',
      number: this.#lastNumber,
      epoch: core.epoch.number,
      reads: this.#reads.takeQueued(),
      requests: this.#requests.size === 0 ? [] : [...this.#requests],
      end: this.#readIndex(),
      confirmed: [],
    };
    if (this.#requests.size > 0) this.#requests.clear();
    trace?.('barrier-asked', {});
    this.#send();
    this.#confirmed(registry.me, this.#lastNumber);
  }

  #askAll(): void {
    this.#confirmers = undefined;
    this.#send();
  }

  /** Sends the messages of the current round, for the first time or again. */
  #send(): void {
    const { peer } = this.#options;
    const round = this.#round;
    if (round?.kind === 'confirming') peer.confirmLeadership(round.number, this.#confirmers);
    const leader = peer.core.submissionBallot?.replica;
    if (round?.kind !== 'asking' || leader === undefined) return;
    peer.send(leader, { kind: 'read-index-request', number: round.number, promised: peer.core.log.promised });
  }

  #readIndex(): Slot {
    const { peer } = this.#options;
    return Math.max(peer.decidedEnd, peer.adoptedEnd);
  }

  #requested(from: ReplicaId, { number, promised }: ReadIndexRequest): void {
    const { leadership, core, registry } = this.#options.peer;
    if (leadership.kind !== 'leading') return;
    const confirms = compareBallots(promised, leadership.ballot) === 0;
    if (confirms && includesMajority(core.epoch, [registry.me, from])) {
      // Other reads may have arrived after the request was sent, so it confirms nothing for them.
      this.#respond(from, number, this.#readIndex());
      return;
    }
    this.#requests.set(from, number);
    this.#beginSoon();
  }

  #confirmed(from: ReplicaId, number: number): void {
    const { peer } = this.#options;
    const round = this.#round;
    if (round?.kind !== 'confirming' || round.number !== number) return;
    if (!round.confirmed.includes(from)) round.confirmed.push(from);
    if (!includesMajority(peer.core.epoch, round.confirmed)) return;
    this.#confirmers ??= round.confirmed.filter((id) => id !== peer.registry.me);
    for (const [follower, asked] of round.requests) this.#respond(follower, asked, round.end);
    this.#finish(round, round.end);
  }

  #respond(follower: ReplicaId, number: number, end: Slot): void {
    const { peer } = this.#options;
    // The follower applies the log up to the index without further delay.
    peer.sendDecided([follower]);
    peer.send(follower, { kind: 'read-index', number, end });
  }

  #received(number: number, end: Slot): void {
    const round = this.#round;
    if (round?.kind === 'asking' && round.number === number) this.#finish(round, end);
  }

  #finish(round: Round, end: Slot): void {
    this.#round = undefined;
    void this.#release(round, end);
    this.#beginSoon();
  }

  async #release({ reads, epoch }: Round, end: Slot): Promise<void> {
    const { peer, whenApplied, trace } = this.#options;
    await whenApplied(end - 1);
    if (this.#closed || reads.size === 0) return;
    // The adopted log may reach the end of the epoch. The next voters can then have decided more (R20).
    if (peer.registry.epochs.at(end)?.number !== epoch) {
      this.#reads.requeue(reads);
      this.#beginSoon();
      return;
    }
    trace?.('barrier-passed', { reach: end - 1, readers: reads.size });
    this.#reads.pass(reads);
  }
}
