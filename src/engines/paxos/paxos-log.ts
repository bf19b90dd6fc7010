import { ApplyLoop } from '../../replicated-log/apply-loop.js';
import { formatBallot } from '../../replicated-log/ballot.js';
import { BatchFactory, type BatchTime, sameIdentity, type Batch } from '../../replicated-log/batch.js';
import { LogError, noSpace, type LogFailure } from '../../replicated-log/errors.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { limits } from '../../replicated-log/limits.js';
import type { LogObserver } from '../../replicated-log/observer.js';
import { InflightBatches, ProposalQueue, submit } from '../../replicated-log/proposals.js';
import type { LogStatus, ReplicatedLog, ProposedCommand } from '../../replicated-log/replicated-log.js';
import type { StateMachine } from '../../replicated-log/state-machine.js';
import { decodeBatch, encodeBatch } from '../../replicated-log/wire.js';
import { Cancellation, type CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { Trace } from '../../runtime/events.js';
import type { Random } from '../../runtime/random.js';
import type { SliceLimits } from '../../runtime/time-slices.js';
import { GapFiller } from './gap-filler.js';
import { Gathering } from './gathering.js';
import type { InstanceStatus, PaxosPeer } from './peer.js';
import { ReadBarrier } from './read-barrier.js';
import { Submission } from './submission.js';

const firstPollMs = 10;
/** The Paxos lab lets the interval grow to 10 s, which delays recovery after a partition heals. */
const pollLimitMs = 500;

/** Waits for the outcome of instances. Polls with exponential backoff; a decision ends the wait early. */
export class DecisionWaiters {
  readonly #waits = new Map<Slot, Cancellation>();
  #closed = false;

  constructor(
    private readonly peer: PaxosPeer,
    private readonly clock: Clock,
  ) {
    peer.onDecided((slot) => this.#waits.get(slot)?.abort());
    peer.onTruncated((floor) => {
      for (const [slot, wait] of this.#waits) if (slot < floor) wait.abort();
    });
  }

  /**
   * Resolves with the outcome of the instance; with `pending` only after `close`. Calls `onPending` at every poll that
   * finds the instance pending.
   */
  async waitForOutcome(slot: Slot, onPending: () => void): Promise<InstanceStatus> {
    for (let waitMs = firstPollMs; ; waitMs = Math.min(waitMs * 2, pollLimitMs)) {
      const status = this.peer.status(slot);
      if (status.kind !== 'pending' || this.#closed) return status;
      onPending();
      const wakeUp = new Cancellation();
      this.#waits.set(slot, wakeUp);
      await this.clock.sleep(waitMs, wakeUp);
      this.#waits.delete(slot);
    }
  }

  close(): void {
    this.#closed = true;
    for (const wait of this.#waits.values()) wait.abort();
  }
}

export interface PaxosLogOptions<Result> {
  readonly peer: PaxosPeer;
  readonly stateMachine: StateMachine<Result>;
  readonly clock: Clock;
  readonly random: Random;
  /** The last slot covered by the state machine's snapshot; default: none. */
  readonly recoveredThrough?: Slot;
  /**
   * Called after the state machine failed to apply a slot. The log is closed, because continuing would let the replica
   * diverge.
   */
  readonly onFatalError: (error: unknown) => void;
  readonly trace?: Trace;
  readonly observer?: LogObserver | undefined;
  readonly batchTime?: BatchTime | undefined;
  /** Whether a batch that keeps losing its slots may be left to a peer. Default: no. */
  readonly maySubmit?: (() => boolean) | undefined;
  /** For tests: smaller slices of applying. */
  readonly sliceLimits?: SliceLimits | undefined;
}

/** A write within this time after the previous one suggests that another one follows. */
const steadyGapMs = 50;

/**
 * Among equal rounds the highest replica id wins, so a batch starts one round higher for each slot that it has lost. The limit spares a
 * lagging replica, which loses every slot, one sync for each new round.
 */
const priorityLimit = 8;

/** After this time without proposals of others, steady writes use consecutive slots, which needs no skips. */
const aloneAfterMs = 200;

/** A batch that has lost this many slots competes with ordinary ballots, whose rounds can rise. */
const claimLimit = 2;

/** A batch that has lost this many slots is submitted to a peer. A slot that passes while the window is full counts as lost. */
const submitAfterSlots = 2;

const unknownOutcome: LogFailure = { kind: 'outcome-unknown', stage: 'proposed' };

interface Attempt {
  readonly slot: Slot;
  readonly isClaim: boolean;
}

interface OwnAttempt {
  /** A peer or a snapshot can settle the batch while it waits for its turn. */
  readonly isOpen: () => boolean;
  readonly onStart: (slot: Slot) => void;
}

/** Time without empty batches after a proposal of another replica. */
const fillPauseMs = 200;

/** Limit of open instances in the status. */
const maxOpenInstances = 64;

/**
 * The replicated log on top of independent Paxos instances, one per slot. Proposes one batch at a time and applies
 * decided slots in order.
 */
export class PaxosLog<Result> implements ReplicatedLog<Result> {
  readonly #peer: PaxosPeer;
  readonly #queue: ProposalQueue<Result>;
  readonly #gathering: Gathering;
  readonly #waiters: DecisionWaiters;
  readonly #gapFiller: GapFiller;
  readonly #loop: ApplyLoop<Result>;
  readonly #barrier: ReadBarrier;
  readonly #closing = new Cancellation();
  readonly #clock: Clock;
  readonly #onFatalError: (error: unknown) => void;
  readonly #trace: Trace;
  readonly #batches: BatchFactory;
  readonly #maySubmit: () => boolean;
  readonly #inflight = new InflightBatches<Result>();
  /** The peers for which this replica is proposing a batch. */
  readonly #submitters = new Set<ReplicaId>();
  /** At most one own attempt and one for each submitter wait for their turn. */
  #lastTurn: Promise<Attempt | undefined> = Promise.resolve(undefined);
  #lastWonSlot: Slot = -1;
  #isProposing = false;
  /** Whether the own batch waits for a peer, and so uses no slot here. */
  #isSubmitting = false;
  /** Up to this slot, batches follow each other even without commands. */
  #filledThrough: Slot = -1;
  #fillPause: Timer | undefined;
  #lastBatchEndMs = -Infinity;
  #lastPeerProposalMs = -Infinity;

  constructor(options: PaxosLogOptions<Result>) {
    const { peer, stateMachine, clock, random, recoveredThrough, trace = () => undefined } = options;
    this.#queue = new ProposalQueue(options.observer);
    this.#gathering = new Gathering(this.#queue, clock);
    const { registry } = peer;
    this.#peer = peer;
    this.#clock = clock;
    this.#onFatalError = options.onFatalError;
    this.#trace = trace;
    this.#maySubmit = options.maySubmit ?? (() => false);
    this.#batches = new BatchFactory(registry, options.batchTime);
    this.#loop = new ApplyLoop({
      registry,
      stateMachine,
      clock,
      inflight: this.#inflight,
      recoveredThrough,
      awaitsReplay: peer.isRecovered || recoveredThrough !== undefined,
      decidedValue: (slot) => this.#decidedValue(slot),
      onProgress: () => this.#reportDone(),
      onFailure: (error) => this.#onApplyFailure(error),
      sliceLimits: options.sliceLimits,
      trace,
    });
    this.#gapFiller = new GapFiller({
      peer,
      clock,
      noOp: () => this.#noOp(),
    });
    // Registered before the waiters, so that results are settled before the proposer resumes.
    peer.onDecided((slot) => this.#decided(slot));
    peer.onDurablyDecided(() => this.#reportDone());
    peer.onDecisionMissed((slot) => this.#gapFiller.fetchNow(slot));
    peer.onOvertaken(() => this.#fillOvertaken());
    peer.onPeerProposal(() => {
      this.#lastPeerProposalMs = clock.now();
      this.#pauseFilling();
    });
    peer.serveSubmissions((origin, value) => this.#proposeSubmitted(origin, value));
    this.#waiters = new DecisionWaiters(peer, clock);
    this.#barrier = new ReadBarrier({
      peer,
      clock,
      random,
      trace,
      whenApplied: (slot) => this.#whenApplied(slot),
    });
  }

  /**
   * Applies the recovered slots in slices, without blocking the event loop. Must complete before the peer takes part.
   * If the snapshot covers slots that the peer does not have as decided, the floor is raised above them first. If
   * `applied` is still below the floor afterwards, a snapshot from a peer is needed.
   */
  async replay(): Promise<void> {
    const covered = this.applied;
    if (covered !== undefined && covered > (this.#peer.registry.decidedThrough ?? -1)) {
      await this.#peer.installSnapshot(covered);
    }
    await this.#loop.replay();
  }

  propose(proposed: ProposedCommand): Promise<Result> {
    const refusal = this.#refusal();
    if (refusal !== undefined) return Promise.reject(new LogError(refusal));
    const result = submit(this.#queue, proposed, () => this.#trace('reply-settled', {}));
    if (this.#isProposing) this.#gathering.onQueued();
    else void this.#proposeQueued();
    return result;
  }

  /** Why a new command is rejected now; undefined if it is accepted. */
  #refusal(): LogFailure | undefined {
    if (this.#closing.aborted) return { kind: 'closed' };
    return this.#peer.hasSpace ? undefined : noSpace;
  }

  readBarrier(signal: CancelSignal): Promise<void> {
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

  /** Rejects the queued commands because the disk is full. They have certainly not been executed (R15). */
  rejectQueued(): void {
    for (const proposal of this.#queue.drain()) proposal.settle({ failure: noSpace });
  }

  appliedValue(slot: Slot): Uint8Array | undefined {
    const status = slot < this.#loop.nextSlot ? this.#peer.status(slot) : undefined;
    return status?.kind === 'decided' ? status.value : undefined;
  }

  applyFetched(firstSlot: Slot, values: readonly Uint8Array[]): Promise<void> {
    return this.#loop.applyFetched(firstSlot, values);
  }

  async continueAfter(through: Slot): Promise<void> {
    this.#loop.checkApplied(through);
    if (through > (this.#peer.registry.decidedThrough ?? -1)) await this.#peer.installSnapshot(through);
    this.#loop.resume();
  }

  get lastSlot(): Slot | undefined {
    return this.#peer.highestAccepted;
  }

  get applied(): Slot | undefined {
    return this.#loop.applied;
  }

  catchUpWith(peer: ReplicaId, reach: Slot): void {
    if (reach <= (this.#peer.registry.decidedThrough ?? -1)) return;
    this.#gapFiller.expectSlot(reach);
    void this.#gapFiller.fetchFrom(peer, reach);
  }

  fillThrough(through: Slot): void {
    this.#filledThrough = Math.max(this.#filledThrough, through);
    if (!this.#isProposing) void this.#proposeQueued();
  }

  status(): LogStatus {
    const max = this.#peer.max();
    const open = this.#peer.openInstances();
    const isEmpty = ([, { acceptor }]: (typeof open)[number]) =>
      acceptor.phase === 'open' && acceptor.vote === undefined;
    return {
      min: this.#peer.min(),
      max: max < 0 ? undefined : max,
      applied: this.applied,
      floor: this.#peer.floor,
      held: this.#peer.heldInstances - open.filter(isEmpty).length,
      heldBytes: this.#peer.heldBytes,
      queuedCommands: this.#queue.commands,
      queuedBytes: this.#queue.bytes,
      open: open.slice(0, maxOpenInstances).map(([slot, { acceptor, proposing }]) => ({
        slot,
        promised: acceptor.phase === 'open' ? formatBallot(acceptor.promised) : '',
        accepted: acceptor.phase === 'open' ? formatBallot(acceptor.vote?.ballot) : '',
        proposing: proposing !== undefined,
      })),
    };
  }

  close(): Promise<void> {
    if (!this.#closing.aborted) this.#end();
    return Promise.resolve();
  }

  #end(): void {
    this.#closing.abort();
    this.#fillPause?.cancel();
    this.#gathering.end();
    this.#gapFiller.close();
    this.#waiters.close();
    this.#loop.close();
    this.#barrier.close();
    this.#peer.close();
    for (const proposal of this.#queue.drain()) proposal.settle({ failure: { kind: 'closed' } });
    this.#inflight.failAll({ kind: 'outcome-unknown', stage: 'closed-while-proposed' });
  }

  /** Proposes the queued commands, one batch after another. */
  async #proposeQueued(): Promise<void> {
    this.#isProposing = true;
    let lostSlots = 0;
    while (this.#hasBatch && !this.#closing.aborted) {
      const proposals = this.#queue.takeBatch();
      const batch = this.#batches.create(proposals);
      this.#inflight.add(batch.number, proposals);
      lostSlots = await this.#proposeUntilDecided(batch, this.#maySubmit() ? lostSlots : 0);
      this.#lastBatchEndMs = this.#clock.now();
      if (!this.#peer.hasSpace) this.rejectQueued();
    }
    this.#isProposing = false;
    this.#fillOvertaken();
  }

  get #hasBatch(): boolean {
    if (this.#queue.commands > 0) return true;
    return this.#isFilling && this.#peer.hasSpace;
  }

  get #isFilling(): boolean {
    return this.#loop.nextSlot <= this.#filledThrough && this.#fillPause === undefined;
  }

  /**
   * Leaves the next slots to another replica, whose commands would otherwise lose one slot after the other to empty batches. The
   * pause is never extended, because the proposals of that replica may all fail.
   */
  #pauseFilling(): void {
    if (!this.#isFilling) return;
    this.#fillPause = this.#clock.timer(fillPauseMs, () => {
      this.#fillPause = undefined;
      this.fillThrough(this.#filledThrough);
    });
  }

  /** Uses the prepared slot without waiting for a command if other replicas already continue above it. */
  #fillOvertaken(): void {
    const slot = this.#peer.overtakenSlot;
    const hasNoBatch = !this.#isProposing || this.#isSubmitting;
    if (slot !== undefined && hasNoBatch) this.#peer.start(slot, this.#noOp());
  }

  #noOp(): Uint8Array {
    return encodeBatch(this.#batches.create([]));
  }

  /**
   * Proposes a batch in successive free slots until it is decided. If a slot is truncated meanwhile, either the batch
   * has been settled or the slot was decided with another value (R3). So this replica never proposes it in two slots at
   * once. Resolves with the number of slots that the batch has lost.
   * @param lostBefore those of the previous batch, during which the commands of this one have waited
   */
  async #proposeUntilDecided(batch: Batch, lostBefore: number): Promise<number> {
    const { number } = batch;
    const value = encodeBatch(batch);
    const submission = new Submission(this.#peer, this.#clock, value);
    let lostSlots = lostBefore;
    for (; this.#inflight.has(number); lostSlots += 1) {
      if (lostSlots >= submitAfterSlots && this.#maySubmit()) await this.#submit(number, submission);
      if (!this.#inflight.has(number)) break;
      if (!this.#peer.hasSpace) {
        this.#inflight.fail(number, submission.hasLeft ? unknownOutcome : noSpace);
        break;
      }
      const win = await this.#attemptInTurn(batch, value, lostSlots, {
        isOpen: () => this.#inflight.has(number),
        onStart: (slot) => {
          if (!submission.hasLeft) this.#inflight.proposedAt(number, slot);
          this.#trace('proposed', { slot, number, commands: batch.commands.length });
        },
      });
      if (win === undefined) continue;
      this.#lastWonSlot = win.slot;
      if (win.isClaim) await this.#afterClaim(batch);
      break;
    }
    return lostSlots - lostBefore;
  }

  /** Leaves a batch to a peer, and waits until it is applied unless the peer fails. */
  async #submit(number: number, submission: Submission): Promise<void> {
    const { target } = submission;
    if (target === undefined) return;
    this.#isSubmitting = true;
    this.#fillOvertaken();
    // The peer can use any open slot. So the batch could overtake the previous one (R9), and every later snapshot may cover it (R12).
    await this.#loop.whenApplied(this.#lastWonSlot);
    this.#inflight.proposedAt(number, this.#loop.nextSlot);
    const slot = this.#inflight.has(number) ? await submission.sendTo(target) : undefined;
    if (slot !== undefined) {
      this.#gapFiller.expectSlot(slot);
      await this.#loop.whenApplied(slot);
    }
    this.#isSubmitting = false;
  }

  /** Proposes the batch of a peer, one of each peer at a time. Resolves with its slot, or with undefined after giving up. */
  async #proposeSubmitted(origin: ReplicaId, value: Uint8Array): Promise<Slot | undefined> {
    if (this.#submitters.has(origin)) return undefined;
    const batch = decodeBatch(value);
    this.#submitters.add(origin);
    let win: Attempt | undefined;
    // The slots that the batch has lost at its origin raise its rounds here too.
    for (let lostSlots = submitAfterSlots; win === undefined && lostSlots <= priorityLimit; lostSlots += 1) {
      if (this.#refusal() !== undefined) break;
      win = await this.#attemptInTurn(batch, value, lostSlots);
    }
    this.#submitters.delete(origin);
    return win?.slot;
  }

  /**
   * Proposes a batch in one slot. Resolves with undefined if another value takes it. Own and submitted batches take turns, because
   * each prepares the slot of the next.
   */
  #attemptInTurn(
    batch: Batch,
    value: Uint8Array,
    lostSlots: number,
    own?: OwnAttempt,
  ): Promise<Attempt | undefined> {
    this.#lastTurn = this.#lastTurn.then(async () => {
      if (this.#refusal() !== undefined || own?.isOpen() === false) return undefined;
      const attempt = this.#startInFreeSlot(value, lostSlots);
      if (attempt === undefined) {
        await this.#loop.whenApplied(this.#loop.nextSlot);
        return undefined;
      }
      const { slot } = attempt;
      own?.onStart(slot);
      const status = await this.#waiters.waitForOutcome(slot, () => this.#peer.start(slot, value));
      return status.kind === 'decided' && sameIdentity(decodeBatch(status.value), batch)
        ? attempt
        : undefined;
    });
    return this.#lastTurn;
  }

  /** Starts agreement in the next unused slot. Returns undefined if that is beyond the window above the last applied slot. */
  #startInFreeSlot(value: Uint8Array, lostSlots: number): Attempt | undefined {
    const end = this.#loop.nextSlot + limits.windowSlots;
    const mayClaim = lostSlots < claimLimit && this.#prefersOwnSlots;
    const claimed = mayClaim ? this.#peer.startInOwnSlot(value, end) : undefined;
    if (claimed !== undefined) return { slot: claimed, isClaim: true };
    const slot = this.#peer.nextFreeSlot();
    if (slot >= end) {
      this.#gapFiller.expectSlot(slot - 1);
      return undefined;
    }
    const preparesNext = this.#isSteady && !this.#prefersOwnSlots;
    this.#peer.start(slot, value, preparesNext, Math.min(lostSlots, priorityLimit));
    return { slot, isClaim: false };
  }

  /** The other replicas wait for the decisions, so these leave alone unless the next Accept follows at once. */
  #afterClaim({ commands }: Batch): Promise<void> | undefined {
    const gathered = this.#gathering.after(commands.length, this.#peer.voterTimes.slowestMs);
    if (gathered !== undefined || !this.#hasBatch) this.#peer.sendDecisions();
    return gathered;
  }

  get #isSteady(): boolean {
    return this.#clock.now() - this.#lastBatchEndMs < steadyGapMs;
  }

  get #prefersOwnSlots(): boolean {
    const isAlone = this.#clock.now() - this.#lastPeerProposalMs >= aloneAfterMs;
    return !(isAlone && this.#isSteady) && this.#peer.prefersOwnSlots;
  }

  #decided(slot: Slot): void {
    this.#gapFiller.expectSlot(slot);
    this.#loop.advance();
  }

  /** Resolves when every slot up to `slot` is applied. Missing decisions are fetched or filled. */
  #whenApplied(slot: Slot): Promise<void> {
    if (slot > (this.#peer.registry.decidedThrough ?? -1)) this.#gapFiller.fetchNow(slot);
    return this.#loop.whenApplied(slot);
  }

  #onApplyFailure(error: unknown): void {
    this.#end();
    this.#onFatalError(error);
  }

  /** The decided value of a slot, if known. */
  #decidedValue(slot: Slot): Uint8Array | undefined {
    const status = this.#peer.status(slot);
    switch (status.kind) {
      case 'decided':
        return status.value;
      case 'forgotten':
        return this.#peer.takeUnapplied(slot);
      case 'pending':
        return undefined;
    }
  }

  /** Reports applied slots as Done once a restart could apply them again from disk (R10). */
  #reportDone(): void {
    const durable = this.#peer.durablyDecidedThrough;
    if (this.applied === undefined || durable === undefined) return;
    this.#peer.done(Math.min(this.applied, durable));
  }
}
