/**
 * The replicated log on top of OmniPaxos. Every replica packs its commands into batches and submits them to the leader, which may be
 * the replica itself. Every replica applies the decided slots in order, and responds to the callers of its own batches.
 *
 * Messages and syncs cost more than the commands in them. Commands, batches and decisions are therefore only collected when they
 * arrive, and `flush` handles them once, at the end of the turn of the event loop: it applies, submits a batch, and starts a round.
 * The votes of that turn are on their way to the disk by then, so they do not wait for the state machine.
 */
import { ApplyLoop } from '../../replicated-log/apply-loop.js';
import { formatBallot } from '../../replicated-log/ballot.js';
import { BatchFactory, type BatchTime } from '../../replicated-log/batch.js';
import { LogError, noSpace, type LogFailure } from '../../replicated-log/errors.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { LogObserver } from '../../replicated-log/observer.js';
import { InflightBatches, ProposalQueue, submit } from '../../replicated-log/proposals.js';
import type {
  LogStatus,
  OpenSlot,
  ReplicatedLog,
  ProposedCommand,
} from '../../replicated-log/replicated-log.js';
import type { StateMachine } from '../../replicated-log/state-machine.js';
import { encodeBatch } from '../../replicated-log/wire.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import type { Sleep } from '../../runtime/sleep.js';
import type { SliceLimits } from '../../runtime/time-slices.js';
import { maxInflightBatches } from './batch-pace.js';
import type { OmnipaxosPeer } from './peer.js';
import { ReadBarrier } from './read-barrier.js';
import { Submissions } from './submissions.js';

export interface OmnipaxosLogOptions<Result> {
  readonly peer: OmnipaxosPeer;
  readonly stateMachine: StateMachine<Result>;
  readonly clock: Clock;
  /** Each request wakes it. */
  readonly sleep?: Sleep | undefined;
  /** The last slot covered by the state machine's snapshot; default: none. */
  readonly recoveredThrough?: Slot;
  /** Called when a peer has truncated entries below `floor` that are missing here, so that a snapshot is needed. */
  readonly onPeerCompacted: (peer: ReplicaId, floor: Slot) => void;
  /**
   * Called after the state machine failed to apply a slot. The log is closed, because continuing would let the replica
   * diverge.
   */
  readonly onFatalError: (error: unknown) => void;
  readonly trace?: Trace | undefined;
  readonly observer?: LogObserver | undefined;
  readonly batchTime?: BatchTime | undefined;
  /** For tests: smaller slices of applying. */
  readonly sliceLimits?: SliceLimits | undefined;
}

/** Limit of open slots in the status. */
const maxOpenSlots = 64;

/** How long requests wait without a leader, in election timeouts: an election is faster than a client retry. Measured delays extend it. */
const leaderlessElectionTimeouts = 5;

/** Undecided slots up to which the log is filled at a time. The commands of clients pass between these slices. */
const maxOpenNoOps = 16;

/** No further batch leaves while this much is in flight, because heartbeats wait behind it on the same stream. */
const maxInflightBytes = 6 * 1024 * 1024;

export class OmnipaxosLog<Result> implements ReplicatedLog<Result> {
  readonly #peer: OmnipaxosPeer;
  readonly #queue: ProposalQueue<Result>;
  readonly #inflight = new InflightBatches<Result>();
  readonly #batches: BatchFactory;
  readonly #clock: Clock;
  readonly #sleep: Sleep | undefined;
  readonly #loop: ApplyLoop<Result>;
  readonly #barrier: ReadBarrier;
  readonly #submissions: Submissions;
  readonly #onFatalError: (error: unknown) => void;
  readonly #onPeerCompacted: (peer: ReplicaId, floor: Slot) => void;
  readonly #trace: Trace | undefined;
  #flushTimer: Timer | undefined;
  #lastBatchMs = -Infinity;
  #gatherTimer: Timer | undefined;
  /** Election timeouts since this replica last had a leader. */
  #leaderlessTicks = 0;
  /** Whether requests have stopped waiting for a leader. */
  #isLeaderOverdue = false;
  #closed = false;

  constructor(options: OmnipaxosLogOptions<Result>) {
    const { peer, stateMachine, clock, recoveredThrough, onPeerCompacted, trace } = options;
    this.#queue = new ProposalQueue(options.observer);
    this.#peer = peer;
    this.#onFatalError = options.onFatalError;
    this.#onPeerCompacted = onPeerCompacted;
    this.#trace = trace;
    this.#clock = clock;
    this.#sleep = options.sleep;
    this.#batches = new BatchFactory(peer.registry, options.batchTime);
    this.#loop = new ApplyLoop({
      registry: peer.registry,
      stateMachine,
      clock,
      inflight: this.#inflight,
      recoveredThrough,
      awaitsReplay: peer.isRecovered || recoveredThrough !== undefined,
      decidedValue: (slot) => peer.decided(slot),
      onProgress: () => {
        if (this.#submissions.count > 0) this.#submissions.retain((number) => this.#inflight.has(number));
        peer.enterEpoch();
        // Applied batches make room for the next ones.
        if (this.#hasWaiting()) this.#flushSoon();
      },
      onFailure: (error) => this.#onApplyFailure(error),
      sliceLimits: options.sliceLimits,
      trace: trace ?? (() => undefined),
    });
    this.#submissions = new Submissions(peer, clock, trace, () => this.#flushSoon());
    this.#barrier = new ReadBarrier({
      peer,
      clock,
      refusal: () => this.#readRefusal(),
      whenApplied: (slot) => this.#loop.whenApplied(slot),
      trace,
    });
    peer.onDecided(() => this.#onDecided());
    peer.onLeadershipChange(() => this.#leadershipChanged());
    peer.onTick(() => this.#tick());
    peer.onCoreEvent((event) => {
      if (event.kind === 'compacted') onPeerCompacted(event.peer, event.floor);
      else if (event.kind === 'synchronized') this.#flushSoon();
      else if (event.kind === 'voted') this.#submissions.informOrigins();
    });
  }

  /**
   * Applies the recovered slots in slices. Must complete before the peer takes part. If the snapshot covers slots that
   * the log does not have as decided, the floor is raised above them first.
   */
  async replay(): Promise<void> {
    const covered = this.applied;
    if (covered !== undefined && covered >= this.#peer.decidedEnd) await this.#peer.installSnapshot(covered);
    await this.#loop.replay();
    this.#reportDone();
  }

  /** Whether this replica leads or follows a leader, and has not lost it for longer than requests wait. */
  get hasLeader(): boolean {
    const { kind } = this.#peer.core.phase;
    return (kind === 'leading' || kind === 'following') && !this.#isLeaderOverdue;
  }

  propose(proposed: ProposedCommand): Promise<Result> {
    this.#sleep?.wake();
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.reject(new LogError(refusal));
    const result = submit(this.#queue, proposed, () => this.#trace?.('reply-settled', {}));
    this.#flushSoon();
    return result;
  }

  /** Whether a value is a batch that this replica has built and not applied yet. */
  isOwnBatch(value: Uint8Array): boolean {
    return this.#submissions.includes(value);
  }

  readBarrier(signal: CancelSignal): Promise<void> {
    this.#sleep?.wake();
    return this.#barrier.wait(signal);
  }

  async truncate(through: Slot): Promise<void> {
    this.#loop.checkApplied(through);
    await this.#peer.truncate(through);
  }

  async installSnapshot(through: Slot, install: () => void): Promise<void> {
    if (through < this.#loop.nextSlot) return;
    await this.#peer.installSnapshot(through, () => this.#loop.installSnapshot(through, install));
  }

  appliedValue(slot: Slot): Uint8Array | undefined {
    return slot >= this.#peer.floor && slot < this.#loop.nextSlot ? this.#peer.decided(slot) : undefined;
  }

  applyFetched(firstSlot: Slot, values: readonly Uint8Array[]): Promise<void> {
    return this.#loop.applyFetched(firstSlot, values);
  }

  async continueAfter(through: Slot): Promise<void> {
    this.#loop.checkApplied(through);
    if (through >= this.#peer.decidedEnd) await this.#peer.installSnapshot(through);
    this.#loop.resume();
  }

  get lastSlot(): Slot | undefined {
    const { acceptedEnd } = this.#peer;
    return acceptedEnd === 0 ? undefined : acceptedEnd - 1;
  }

  get applied(): Slot | undefined {
    return this.#loop.applied;
  }

  /** The leader synchronizes every follower of its epoch. An epoch that is over has no leader, so its end comes in a snapshot (R20). */
  catchUpWith(peer: ReplicaId): void {
    const { core, registry, decidedEnd } = this.#peer;
    if (registry.peer(peer).epoch > core.epoch.number && !core.hasLeader)
      this.#onPeerCompacted(peer, decidedEnd + 1);
  }

  fillThrough(through: Slot): void {
    if (!this.#peer.hasSpace) return;
    const noOp = () => encodeBatch(this.#batches.create([]));
    const end = Math.min(through + 1, this.#peer.decidedEnd + maxOpenNoOps);
    while (this.#peer.acceptedEnd < end && this.#peer.proposal(noOp()).kind === 'proposed');
  }

  status(): LogStatus {
    const { floor, held, registry } = this.#peer;
    return {
      min: registry.watermarks.min(),
      max: this.lastSlot,
      applied: this.applied,
      floor,
      held: held.slots,
      heldBytes: held.bytes,
      queuedCommands: this.#queue.commands,
      queuedBytes: this.#queue.bytes,
      open: this.#openSlots(),
    };
  }

  close(): Promise<void> {
    if (!this.#closed) this.#end();
    return Promise.resolve();
  }

  #end(): void {
    this.#closed = true;
    this.#flushTimer?.cancel();
    this.#gatherTimer?.cancel();
    this.#loop.close();
    this.#barrier.close();
    this.#rejectQueued({ kind: 'closed' });
    this.#inflight.failAll({ kind: 'outcome-unknown', stage: 'closed-while-proposed' });
    this.#submissions.retain(() => false);
    this.#peer.close();
  }

  #onApplyFailure(error: unknown): void {
    this.#end();
    this.#onFatalError(error);
  }

  /** Why a new command is rejected now; undefined if it is accepted. */
  #refusal(): LogFailure | undefined {
    if (this.#closed) return { kind: 'closed' };
    return this.#readRefusal() ?? (this.#peer.hasSpace ? undefined : noSpace);
  }

  /** Why a request may not wait for the leader; undefined if it may. */
  #readRefusal(): LogFailure | undefined {
    const { core, leadership, registry } = this.#peer;
    const leader = leadership.kind === 'following' ? leadership.leader : undefined;
    const canSubmit = leader === undefined || core.isConnected(leader);
    if (core.hasLeader) this.#onLeaderAlive();
    if (canSubmit && !this.#isLeaderOverdue) return undefined;
    return { kind: 'not-leader', hint: leader && registry.clientAddresses.get(leader) };
  }

  #hasWaiting(): boolean {
    return this.#queue.commands > 0 || this.#submissions.hasGathered;
  }

  #onDecided(): void {
    // Otherwise the messages of the next round carry the decision.
    if (!this.#hasWaiting()) this.#submissions.informOrigins();
    // The next message may be a Prepare of the next epoch, which is dropped unless this one is applied (R20).
    if (this.#peer.isEpochDecided) this.#loop.advance();
    this.#flushSoon();
  }

  #flushSoon(): void {
    if (!this.#closed) this.#flushTimer ??= this.#clock.timer(0, this.#flush);
  }

  readonly #flush = (): void => {
    if (this.#loop.nextSlot < this.#peer.decidedEnd) this.#loop.advance();
    const submissions = this.#submissions;
    while (!this.#closed && (this.#canSubmit() || submissions.hasGathered) && this.#hasGatheredEnough()) {
      this.#lastBatchMs = this.#clock.now();
      if (this.#canSubmit()) this.#submitBatch();
      if (submissions.hasGathered) submissions.startRound();
    }
    this.#flushTimer = undefined;
    submissions.informOrigins();
  };

  #submitBatch(): void {
    if (!this.#peer.hasSpace) {
      this.#rejectQueued(noSpace);
      return;
    }
    const proposals = this.#queue.takeBatch();
    const batch = this.#batches.create(proposals);
    this.#inflight.add(batch.number, proposals);
    // Any later slot may hold the batch, so a snapshot that is installed meanwhile may cover it (R12).
    this.#inflight.proposedAt(batch.number, this.#loop.nextSlot);
    this.#trace?.('proposed', { number: batch.number, commands: batch.commands.length });
    this.#submissions.add(batch.number, encodeBatch(batch));
  }

  #canSubmit(): boolean {
    if (this.#queue.commands === 0 || this.#peer.core.submissionBallot === undefined) return false;
    const submissions = this.#submissions;
    return submissions.count < maxInflightBatches && submissions.bytes < maxInflightBytes;
  }

  /** A batch waits briefly for the previous one of this replica, and at the leader for the previous round. */
  #hasGatheredEnough(): boolean {
    const { leadership, acceptedEnd, decidedEnd } = this.#peer;
    const isRoundOpen = leadership.kind === 'leading' && decidedEnd < acceptedEnd;
    if (!isRoundOpen && this.#submissions.count === 0) return true;
    const waitMs = this.#lastBatchMs + this.#submissions.gatherMs - this.#clock.now();
    if (waitMs <= 0) return true;
    this.#gatherTimer ??= this.#clock.timer(waitMs, () => {
      this.#gatherTimer = undefined;
      this.#flushSoon();
    });
    return false;
  }

  #onLeaderAlive(): void {
    this.#leaderlessTicks = 0;
    this.#isLeaderOverdue = false;
  }

  #tick(): void {
    this.#reportDone();
    if (this.#peer.core.hasLeader) this.#onLeaderAlive();
    else this.#leaderlessTicks += 1;
    const limitTicks = Math.max(leaderlessElectionTimeouts, this.#peer.patienceTimeouts);
    if (!this.#isLeaderOverdue && this.#leaderlessTicks >= limitTicks) {
      this.#isLeaderOverdue = true;
      this.#leadershipChanged();
      this.#barrier.restart();
    } else if (this.#submissions.count > 0 && this.#readRefusal() !== undefined) {
      // A follower tries its links before it replaces a leader that it has lost, and the batches in flight outlast that.
      if (this.#isLeaderOverdue || this.#peer.core.hasLeader) this.#failOverdue();
    }
  }

  /** Rejects requests if they may not wait for a leader any longer. */
  #leadershipChanged(): void {
    if (this.#closed) return;
    const refusal = this.#readRefusal();
    if (refusal === undefined) this.#flushSoon();
    else {
      this.#rejectQueued(refusal);
      this.#failOverdue();
    }
  }

  /** Fails the commands in flight that do not wait any longer. The next leader may still decide them. */
  #failOverdue(): void {
    for (const [number, waitedMs] of this.#submissions.agesMs())
      this.#inflight.failOverdue(number, waitedMs, { kind: 'outcome-unknown', stage: 'leadership-lost' });
    this.#submissions.retain((number) => this.#inflight.has(number));
  }

  /** Rejects the queued commands, which have certainly not been executed. */
  #rejectQueued(failure: LogFailure): void {
    for (const proposal of this.#queue.drain()) proposal.settle({ failure });
  }

  /** Reports applied slots as Done once a restart could apply them again from disk (R10). */
  #reportDone(): void {
    const through = Math.min(this.#loop.nextSlot, this.#peer.durablyDecidedEnd) - 1;
    if (through >= 0) this.#peer.done(through);
  }

  #openSlots(): OpenSlot[] {
    const { decidedEnd, acceptedEnd, core } = this.#peer;
    const { promised, accepted } = core.log;
    const count = Math.min(acceptedEnd - decidedEnd, maxOpenSlots);
    return Array.from({ length: count }, (_, index) => ({
      slot: decidedEnd + index,
      promised: formatBallot(promised),
      accepted: formatBallot(accepted),
      proposing: core.phase.kind === 'leading',
    }));
  }
}
