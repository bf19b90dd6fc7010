import { compareBallots } from '../../replicated-log/ballot.js';
import { firstNumber } from '../../replicated-log/batch.js';
import { LogError, type LogFailure } from '../../replicated-log/errors.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { includesMajority } from '../../replicated-log/membership.js';
import { PendingReads, type PendingRead } from '../../replicated-log/pending-reads.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Trace } from '../../runtime/events.js';
import type { ReadIndexRequest } from './messages.js';
import type { OmnipaxosPeer } from './peer.js';

export interface ReadBarrierOptions {
  readonly peer: OmnipaxosPeer;
  readonly whenApplied: (slot: Slot) => Promise<void>;
  /** Why a read fails now; undefined if it may wait for a leader. */
  readonly refusal: () => LogFailure | undefined;
  readonly trace: Trace;
}

/** A round that determines the read index of some reads. */
type Round = {
  readonly number: number;
  readonly epoch: number;
  readonly reads: ReadonlySet<PendingRead>;
} & (
  | {
      /** This replica leads and collects confirmations. */
      readonly kind: 'confirming';
      /** Requests of followers, by number. */
      readonly requests: ReadonlyMap<ReplicaId, number>;
      /** Everything acknowledged before the round started is below this slot. */
      readonly end: Slot;
      readonly confirmed: Set<ReplicaId>;
    }
  /** This replica has asked its leader. */
  | { readonly kind: 'asking' }
);

/**
 * The read barrier (R7), similar to ReadIndex in Raft. The leader records the decided index, at least the end of the log
 * that it adopted. Once a majority confirms that its promise is still this leader's ballot, no other leader can have decided
 * more. A follower asks the leader for this index. Reads continue when the local log is applied up to the index. Nothing is
 * written to disk.
 *
 * One round runs at a time. A read or a request that arrives after the first message of a round was sent joins the next
 * round. A request needs no round if its sender and the leader are a majority, because it carries the sender's promise.
 */
export class ReadBarrier {
  readonly #options: ReadBarrierOptions;
  readonly #reads = new PendingReads();
  /** Requests of followers that wait for the next round. */
  #requests = new Map<ReplicaId, number>();
  #round: Round | undefined;
  #lastNumber: number;
  /**
   * The peers that were the first to confirm, with this replica a majority. Only they are asked, until the next election timeout or
   * until one of them is disconnected: a message costs more processor time than everything else that a read needs.
   */
  #confirmers: readonly ReplicaId[] | undefined;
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
      this.#begin();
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
    this.#begin();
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
    this.#begin();
  }

  close(): void {
    this.#closed = true;
    this.#round = undefined;
    this.#reads.failAll({ kind: 'closed' });
  }

  /** Starts a round unless one is running, or nothing waits for it. */
  #begin(): void {
    const { peer, trace } = this.#options;
    const { core, registry } = peer;
    if (this.#round !== undefined || core.submissionBallot === undefined) return;
    if (!this.#reads.hasQueued() && this.#requests.size === 0) return;
    this.#lastNumber += 1;
    const common = { number: this.#lastNumber, epoch: core.epoch.number, reads: this.#reads.takeQueued() };
    if (core.submissionBallot.replica === registry.me) {
      const end = this.#readIndex;
      const requests = this.#requests;
      this.#requests = new Map();
      this.#round = { ...common, kind: 'confirming', requests, end, confirmed: new Set() };
    } else {
      this.#round = { ...common, kind: 'asking' };
    }
    trace('barrier-asked', {});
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

  get #readIndex(): Slot {
    const { peer } = this.#options;
    return Math.max(peer.decidedEnd, peer.adoptedEnd);
  }

  #requested(from: ReplicaId, { number, promised }: ReadIndexRequest): void {
    const { leadership, core, registry } = this.#options.peer;
    if (leadership.kind !== 'leading') return;
    const confirms = compareBallots(promised, leadership.ballot) === 0;
    if (confirms && includesMajority(core.epoch, new Set([registry.me, from]))) {
      // Other reads may have arrived after the request was sent, so it confirms nothing for them.
      this.#respond(new Map([[from, number]]), this.#readIndex);
      return;
    }
    this.#requests.set(from, number);
    this.#begin();
  }

  #confirmed(from: ReplicaId, number: number): void {
    const { peer } = this.#options;
    const round = this.#round;
    if (round?.kind !== 'confirming' || round.number !== number) return;
    round.confirmed.add(from);
    if (!includesMajority(peer.core.epoch, round.confirmed)) return;
    this.#confirmers ??= [...round.confirmed].filter((id) => id !== peer.registry.me);
    this.#respond(round.requests, round.end);
    this.#finish(round, round.end);
  }

  #respond(requests: ReadonlyMap<ReplicaId, number>, end: Slot): void {
    const { peer } = this.#options;
    // The followers apply the log up to the index without further delay.
    if (requests.size > 0) peer.sendDecided(requests.keys());
    for (const [follower, asked] of requests) peer.send(follower, { kind: 'read-index', number: asked, end });
  }

  #received(number: number, end: Slot): void {
    const round = this.#round;
    if (round?.kind === 'asking' && round.number === number) this.#finish(round, end);
  }

  #finish(round: Round, end: Slot): void {
    this.#round = undefined;
    void this.#release(round, end);
    this.#begin();
  }

  async #release({ reads, epoch }: Round, end: Slot): Promise<void> {
    const { peer, whenApplied, trace } = this.#options;
    await whenApplied(end - 1);
    const passed = this.#reads.stillPending(reads);
    if (this.#closed || passed.length === 0) return;
    // The adopted log may reach the end of the epoch. The next voters can then have decided more (R20).
    if (peer.registry.epochs.at(end)?.number !== epoch) {
      this.#reads.requeue(passed);
      this.#begin();
      return;
    }
    trace('barrier-passed', { reach: end - 1, readers: passed.length });
    for (const read of passed) read.settle();
  }
}
