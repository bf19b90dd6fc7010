/**
 * The read barrier (R7), similar to ReadIndex in Raft. The leader records the decided index, at least the end of the log
 * that it adopted. Once a majority confirms that its promise is still this leader's ballot, no other leader can have decided
 * more. A follower asks the leader for this index. Reads continue when the local log is applied up to the index. Nothing is
 * written to disk.
 *
 * A follower can have decided more than its leader (R28). The index therefore includes the votes that the leader has reported, except
 * those that their receiver, in its confirmation, says it has not matched.
 *
 * A read or a request that arrives after the first message of a round was sent joins the next round. Rounds overlap if they are long,
 * and a response also counts for all earlier ones. A request needs no round if its sender and the leader are a majority, because it
 * carries the sender's promise.
 */
import { compareBallots } from '../../replicated-log/ballot.js';
import { firstNumber } from '../../replicated-log/batch.js';
import { LogError, type LogFailure } from '../../replicated-log/errors.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { includesMajority } from '../../replicated-log/membership.js';
import { PendingReads, type ReadBatch } from '../../replicated-log/pending-reads.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import { BatchPace, maxInflightBatches } from './batch-pace.js';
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

/** A follower may have decided the slots below `end`, although its leader has not. */
interface Report {
  readonly follower: ReplicaId;
  end: Slot;
}

const endOf = (reports: readonly Report[]): Slot => reports.reduce((most, { end }) => Math.max(most, end), 0);

/** A round that determines the read index of some reads. */
interface Round {
  /** A leader collects confirmations, and a follower asks its leader. */
  readonly kind: 'confirming' | 'asking';
  readonly number: number;
  readonly epoch: number;
  readonly reads: ReadBatch;
  /** At the leader: the requests of followers, with their numbers. */
  readonly requests: readonly (readonly [ReplicaId, number])[];
  readonly startMs: number;
  /** At the leader: everything that a leader had decided when the round started is below this slot. */
  readonly end: Slot;
  readonly reports: readonly Report[];
  readonly confirmed: ReplicaId[];
}

export class ReadBarrier {
  readonly #options: ReadBarrierOptions;
  readonly #reads = new PendingReads();
  /** Requests of followers that wait for the next round. */
  readonly #requests = new Map<ReplicaId, number>();
  /** Those without an index yet, the oldest first. */
  #rounds: Round[] = [];
  readonly #pace = new BatchPace();
  #paceTimer: Timer | undefined;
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
      if (event.kind === 'confirmed') this.#confirmed(event.peer, event.number, event.durableEnd);
      else if (event.kind === 'synchronized') this.restart();
      else if (event.kind === 'disconnected') this.#askAll();
      else if (event.kind === 'client-message') {
        const { message } = event;
        if (message.kind === 'read-index-request') this.#requested(event.peer, message);
        else if (message.kind === 'read-index') this.#received(message.number, message.end);
      }
    });
    peer.onDecided(() => this.#finishConfirmed());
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
    this.#rounds = [];
    this.#pace.reset();
    this.#confirmers = undefined;
    this.#requests.clear();
    const refusal = this.#options.refusal();
    if (refusal !== undefined) this.#reads.failAll(refusal);
    this.#beginSoon();
  }

  close(): void {
    this.#closed = true;
    this.#rounds = [];
    this.#paceTimer?.cancel();
    this.#reads.failAll({ kind: 'closed' });
  }

  /** Starts a round at the end of this turn, so that all reads of the turn share it, unless it is too early or nothing waits. */
  #beginSoon(): void {
    if (this.#isBeginDue || this.#closed) return;
    if ((!this.#reads.hasQueued() && this.#requests.size === 0) || !this.#mayBegin()) return;
    this.#isBeginDue = true;
    this.#options.clock.timer(0, () => this.#begin());
  }

  /** A round waits briefly for the previous one. */
  #mayBegin(): boolean {
    const { clock } = this.#options;
    const previous = this.#rounds.at(-1);
    if (previous === undefined) return true;
    if (this.#paceTimer !== undefined || this.#rounds.length >= maxInflightBatches) return false;
    const waitMs = previous.startMs + this.#pace.readGatherMs - clock.now();
    if (waitMs <= 0) return true;
    this.#paceTimer = clock.timer(waitMs, () => {
      this.#paceTimer = undefined;
      this.#beginSoon();
    });
    return false;
  }

  #begin(): void {
    const { peer, clock, trace } = this.#options;
    const { core, registry } = peer;
    const ballot = core.submissionBallot;
    this.#isBeginDue = false;
    if (this.#closed || ballot === undefined) return;
    this.#lastNumber += 1;
    this.#rounds.push({
      kind: ballot.replica === registry.me ? 'confirming' : 'asking',
      number: this.#lastNumber,
      epoch: core.epoch.number,
      reads: this.#reads.takeQueued(),
      requests: this.#requests.size === 0 ? [] : [...this.#requests],
      startMs: clock.now(),
      end: this.#readIndex(),
      reports: this.#openReports(),
      confirmed: [],
    });
    if (this.#requests.size > 0) this.#requests.clear();
    trace?.('barrier-asked', { number: this.#lastNumber });
    this.#send();
    this.#confirmed(registry.me, this.#lastNumber);
  }

  #askAll(): void {
    this.#confirmers = undefined;
    this.#send();
  }

  /** Sends the messages of the latest round, for the first time or again. */
  #send(): void {
    const { peer } = this.#options;
    const round = this.#rounds.at(-1);
    if (round?.kind === 'confirming') peer.confirmLeadership(round.number, this.#confirmers);
    const leader = peer.core.submissionBallot?.replica;
    if (round?.kind !== 'asking' || leader === undefined) return;
    peer.send(leader, { kind: 'read-index-request', number: round.number, promised: peer.core.log.promised });
  }

  #readIndex(): Slot {
    const { peer } = this.#options;
    return Math.max(peer.decidedEnd, peer.adoptedEnd);
  }

  #openReports(): Report[] {
    const { phase, log } = this.#options.peer.core;
    const reports: Report[] = [];
    if (phase.kind === 'leading')
      for (const [follower, end] of phase.reportedEnds)
        if (end > log.decidedEnd) reports.push({ follower, end });
    return reports;
  }

  /** A follower that has dropped a report is not asked about it again. */
  #lowerDropped(reports: readonly Report[]): void {
    const { phase } = this.#options.peer.core;
    if (phase.kind !== 'leading') return;
    for (const report of reports)
      report.end = Math.min(report.end, phase.reportedEnds.get(report.follower) ?? 0);
  }

  #requested(from: ReplicaId, { number, promised }: ReadIndexRequest): void {
    const { leadership, core, registry } = this.#options.peer;
    if (leadership.kind !== 'leading') return;
    const confirms = compareBallots(promised, leadership.ballot) === 0;
    if (confirms && includesMajority(core.epoch, [registry.me, from])) {
      // Other reads may have arrived after the request was sent, so it confirms nothing for them.
      this.#respond(from, number, Math.max(this.#readIndex(), endOf(this.#openReports())));
      return;
    }
    this.#requests.set(from, number);
    this.#beginSoon();
  }

  /** The rounds whose reads had all arrived when the message with this number was sent. */
  #roundsThrough(kind: Round['kind'], number: number): Round[] {
    const index = this.#rounds.findIndex((round) => round.kind === kind && round.number === number);
    return this.#rounds.slice(0, index + 1);
  }

  #confirmed(from: ReplicaId, number: number, durableEnd = Infinity): void {
    for (const { confirmed, reports } of this.#roundsThrough('confirming', number)) {
      if (!confirmed.includes(from)) confirmed.push(from);
      for (const report of reports)
        if (report.follower === from) report.end = Math.min(report.end, durableEnd);
    }
    this.#finishConfirmed();
  }

  #finishConfirmed(): void {
    const { peer } = this.#options;
    for (let [round] = this.#rounds; round?.kind === 'confirming'; [round] = this.#rounds) {
      if (!includesMajority(peer.core.epoch, round.confirmed)) return;
      // With full disks, the decision may never come. A further confirmation or a promise can then lower the index.
      if (endOf(round.reports) > peer.decidedEnd) this.#lowerDropped(round.reports);
      if (endOf(round.reports) > peer.decidedEnd) return;
      const end = Math.max(round.end, endOf(round.reports));
      this.#confirmers ??= this.#steadyConfirmersOf(round);
      this.#finishOldest(round, end);
      for (const [follower, asked] of round.requests) this.#respond(follower, asked, end);
    }
  }

  /** A peer that stalls now and then is often the first to confirm, but its next stall would delay all reads until the next timeout. */
  #steadyConfirmersOf({ confirmed }: Round): readonly ReplicaId[] | undefined {
    const { peer } = this.#options;
    const confirmers = confirmed.filter((id) => id !== peer.registry.me);
    return peer.areMostPrompt(confirmers) ? confirmers : undefined;
  }

  #respond(follower: ReplicaId, number: number, end: Slot): void {
    const { peer } = this.#options;
    // The follower applies the log up to the index without further delay.
    peer.letDecide(follower, end);
    peer.send(follower, { kind: 'read-index', number, end });
  }

  #received(number: number, end: Slot): void {
    for (const round of this.#roundsThrough('asking', number)) this.#finishOldest(round, end);
  }

  #finishOldest(round: Round, end: Slot): void {
    this.#rounds.shift();
    this.#pace.observe(this.#options.clock.now() - round.startMs);
    void this.#release(round, end);
    this.#beginSoon();
  }

  async #release({ number, reads, epoch }: Round, end: Slot): Promise<void> {
    const { peer, whenApplied, trace } = this.#options;
    await whenApplied(end - 1);
    if (this.#closed || reads.size === 0) return;
    // The adopted log may reach the end of the epoch. The next voters can then have decided more (R20).
    if (peer.registry.epochs.at(end)?.number !== epoch) {
      this.#reads.requeue(reads);
      this.#beginSoon();
      return;
    }
    trace?.('barrier-passed', { number, reach: end - 1, readers: reads.size });
    this.#reads.pass(reads);
  }
}
