import { compareBallots, epochOfBallot, type Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { Epoch } from '../../replicated-log/membership.js';
import { AcceptedLog, type LogState } from './accepted-log.js';
import {
  requestPrepare,
  onAcceptDecide,
  onAcceptSync,
  onPrepare,
  recovering,
  type FollowerContext,
} from './follower.js';
import { checkFreshBallot } from './invariants.js';
import {
  append,
  tryLead,
  onAccepted,
  onLeaderTick,
  onNotAccepted,
  onPageReceived,
  onPromise,
  sendPrepare,
  broadcastPrepare,
  sendDecided,
  type LeaderContext,
} from './leader.js';
import type {
  AcceptDecide,
  AcceptSync,
  Compacted,
  Confirm,
  HeartbeatRequest,
  NotAccepted,
  OmnipaxosRecord,
  Prepare,
  PrepareRequest,
  SequencePaxosMessage,
  LocalAck,
} from './messages.js';
import { followerTimeoutTicks, type Leading, type Phase, type Preparing } from './phase.js';
import type { StepBuilder } from './step.js';

export interface SequencePaxosOptions {
  readonly me: ReplicaId;
  readonly peers: () => readonly ReplicaId[];
  readonly epoch: () => Epoch;
  readonly log: LogState;
  /** Whether records can be written (R15). */
  readonly hasSpace: () => boolean;
  readonly isConnected: (peer: ReplicaId) => boolean;
  /** Called for each Prepare that is accepted; its sender leads with this ballot. */
  readonly onPrepareReceived: (from: ReplicaId, ballot: Ballot) => void;
  /** Called for every other message from the leader of the promised ballot. */
  readonly onLeaderMessage: (from: ReplicaId, ballot: Ballot) => void;
  /** Called for each reply to this leader under its ballot. */
  readonly onFollowerReply: (from: ReplicaId) => void;
  /** Called when a follower refuses this leader because of a higher promise. */
  readonly onRefusal: (from: ReplicaId, promised: Ballot) => void;
  /** Called when the promise of the own ballot is on disk, so that heartbeats may carry the ballot. */
  readonly onClaimDurable: (ballot: Ballot) => void;
}

type Reply = Extract<SequencePaxosMessage, { kind: 'promise' | 'page-received' | 'accepted' | 'confirmed' }>;

const isLeader = (phase: Phase): phase is Preparing | Leading =>
  phase.kind === 'preparing' || phase.kind === 'leading';

/** Replicates one log under the leader that the election selects. */
export class SequencePaxos {
  readonly #options: SequencePaxosOptions;
  readonly #log: AcceptedLog;
  readonly #syncs = new Map<ReplicaId, number>();
  /** The highest ballot in a refusal. Only used to redirect clients. */
  #higherBallotSeen: Ballot | undefined;
  #phase: Phase = recovering;

  constructor(options: SequencePaxosOptions) {
    this.#options = options;
    this.#log = new AcceptedLog(options.log);
  }

  get phase(): Phase {
    return this.#phase;
  }

  get log(): Omit<
    AcceptedLog,
    'promise' | 'replace' | 'append' | 'decide' | 'discardBelow' | 'installSnapshot'
  > {
    return this.#log;
  }

  /** Whether a peer has promised a higher ballot than this leader's. */
  hasPromisedHigher(peer: ReplicaId): boolean {
    return isLeader(this.#phase) && this.#phase.followers.get(peer)?.kind === 'refused';
  }

  get higherBallotSeen(): Ballot | undefined {
    return this.#higherBallotSeen;
  }

  /** Records that restore promise and accepted ballot; the log keeps the entries from the floor on (R5). */
  liveRecords(): OmnipaxosRecord[] {
    const { promised, accepted } = this.#log;
    const records: OmnipaxosRecord[] = promised === undefined ? [] : [{ kind: 'promise', ballot: promised }];
    if (accepted !== undefined) records.push({ kind: 'accepted-ballot', ballot: accepted });
    return records;
  }

  /** Starts to collect promises for a ballot that the election has selected. */
  startPreparing(step: StepBuilder, ballot: Ballot): void {
    checkFreshBallot(this.#log.promised, ballot);
    step.record(...this.#log.promise(ballot));
    step.ackAfterSync({ kind: 'local-promise', ballot });
    this.#higherBallotSeen = undefined;
    this.#phase = { kind: 'preparing', ballot, isPromiseDurable: false, followers: new Map() };
    broadcastPrepare(this.#leaderContext(step), this.#phase);
  }

  /** Ends the ballot of this leader, or that of the leader that this replica follows (R20). */
  endEpoch(step: StepBuilder, connected: Iterable<ReplicaId>): void {
    // The followers learn from it that the epoch is over.
    if (this.#phase.kind === 'leading') sendDecided(this.#leaderContext(step), this.#phase, connected);
    this.#phase = recovering;
  }

  /** Handles the start or end of a session: messages of the earlier session may be lost. */
  connectionChanged(step: StepBuilder, peer: ReplicaId): void {
    if (isLeader(this.#phase)) sendPrepare(this.#leaderContext(step), this.#phase, peer);
    else if (this.#phase.kind !== 'recovering' && this.#phase.ballot.replica === peer) {
      // The leader sends Prepare when a session starts.
      this.#phase = { kind: 'recovering', retryInTicks: followerTimeoutTicks };
    }
  }

  /** Appends values to the log. @throws RangeError unless this replica leads */
  propose(step: StepBuilder, values: readonly Uint8Array[]): void {
    append(this.#leaderContext(step), this.#leading('proposed'), values);
  }

  /** Sends the decided index to those of `peers` that follow this leader and have not received it yet. */
  sendDecided(step: StepBuilder, peers: Iterable<ReplicaId>): void {
    if (this.#phase.kind === 'leading') sendDecided(this.#leaderContext(step), this.#phase, peers);
  }

  /** Asks a peer whether its promise is still this leader's ballot. @throws RangeError unless this replica leads */
  confirmLeadership(step: StepBuilder, peer: ReplicaId, number: number): void {
    step.send(peer, { kind: 'confirm', ballot: this.#leading('asked to confirm').ballot, number });
  }

  #leading(what: string): Leading {
    if (this.#phase.kind !== 'leading') throw new RangeError(`${what} while ${this.#phase.kind}`);
    return this.#phase;
  }

  discardBelow(floor: Slot): void {
    this.#log.discardBelow(floor);
  }

  installSnapshot(step: StepBuilder, through: Slot): void {
    const { acceptedEnd: endBefore, decidedEnd: decidedBefore } = this.#log;
    this.#log.installSnapshot(through);
    if (this.#phase.kind === 'leading') {
      // A later leader may have decided other values than those that the followers of this one hold (R12).
      if (through >= decidedBefore) this.#phase = recovering;
    } else if (this.#phase.kind === 'preparing') {
      // Earlier promises start at the previous end of the log, and may be older than the decisions in the snapshot.
      broadcastPrepare(this.#leaderContext(step), this.#phase);
    } else if (this.#phase.kind === 'recovering') {
      this.#phase = recovering;
    } else if (this.#log.acceptedEnd !== endBefore) {
      this.#phase = requestPrepare(step, this.#phase.ballot.replica, this.#log);
    }
  }

  /** Counts the local promise or vote, whose record is on disk now. */
  handleLocalAck(step: StepBuilder, ack: LocalAck): void {
    const phase = this.#phase;
    if (!isLeader(phase) || compareBallots(phase.ballot, ack.ballot) !== 0) return;
    const context = this.#leaderContext(step);
    if (ack.kind === 'local-accepted') {
      if (phase.kind === 'leading') onAccepted(context, phase, this.#options.me, ack);
    } else if (phase.kind === 'preparing') {
      this.#options.onClaimDurable(ack.ballot);
      const preparing: Preparing = { ...phase, isPromiseDurable: true };
      broadcastPrepare(context, preparing);
      this.#phase = tryLead(context, preparing);
    }
  }

  receive(step: StepBuilder, from: ReplicaId, message: SequencePaxosMessage): void {
    if ('ballot' in message && this.#isOfOtherEpoch(step, from, message)) return;
    switch (message.kind) {
      case 'prepare':
        this.#handlePrepare(step, from, message);
        break;
      case 'accept-sync':
        this.#handleAcceptSync(step, from, message);
        break;
      case 'accept-decide':
        this.#handleAcceptDecide(step, from, message);
        break;
      case 'confirm':
        this.#handleConfirm(step, from, message);
        break;
      case 'compacted':
        this.#handleCompacted(step, from, message);
        break;
      case 'prepare-request':
        this.#handlePrepareRequest(step, from, message);
        break;
      case 'not-accepted':
        this.#handleNotAccepted(step, from, message);
        break;
      case 'promise':
      case 'page-received':
      case 'accepted':
      case 'confirmed':
        this.#handleReply(step, from, message);
    }
  }

  /**
   * Whether the ballot of a message belongs to an epoch that is over, or to one that this replica has not reached. The sender of the
   * former learns the higher promise. Before the latter, this replica needs everything that was decided under other voters (R20).
   */
  #isOfOtherEpoch(
    step: StepBuilder,
    from: ReplicaId,
    message: Extract<SequencePaxosMessage, { readonly ballot: Ballot }>,
  ): boolean {
    const order = epochOfBallot(message.ballot) - this.#options.epoch().number;
    if (order < 0) this.#refuse(step, from);
    return order !== 0;
  }

  /** The last message number sent to a follower, for heartbeat requests. */
  lastSentTo(peer: ReplicaId): HeartbeatRequest['sent'] {
    const follower = this.#phase.kind === 'leading' ? this.#phase.followers.get(peer) : undefined;
    return follower?.kind === 'synced' ? { sync: follower.sync, counter: follower.counter } : undefined;
  }

  /** Detects lost messages by the last number that the leader has sent. */
  checkLastSent(step: StepBuilder, from: ReplicaId, sent: HeartbeatRequest['sent']): void {
    const phase = this.#phase;
    if (phase.kind !== 'following' || phase.ballot.replica !== from || sent?.sync !== phase.sync) return;
    if (sent.counter > phase.counter) this.#phase = requestPrepare(step, from, this.#log);
  }

  /** Retries after timeouts. `leader` is the replica that a recovering follower requests a Prepare from. */
  tick(step: StepBuilder, leader: ReplicaId | undefined): void {
    const phase = this.#phase;
    if (isLeader(phase)) {
      const context = this.#leaderContext(step);
      onLeaderTick(context, phase);
      // The last promise may have arrived while the disk was full or a snapshot was missing.
      if (phase.kind === 'preparing') this.#phase = tryLead(context, phase);
    } else if (phase.kind === 'promised') {
      const isLost = phase.timeoutTicks <= 1;
      this.#phase = isLost ? recovering : { ...phase, timeoutTicks: phase.timeoutTicks - 1 };
    } else if (phase.kind === 'recovering') {
      this.#phase = { ...phase, retryInTicks: phase.retryInTicks - 1 };
      if (phase.retryInTicks > 1 || leader === undefined || !this.#options.hasSpace()) return;
      this.#phase = requestPrepare(step, leader, this.#log);
    }
  }

  #handlePrepare(step: StepBuilder, from: ReplicaId, message: Prepare): void {
    const { ballot } = message;
    const order = compareBallots(ballot, this.#log.promised);
    if (order < 0) {
      this.#refuse(step, from);
      return;
    }
    if (ballot.replica !== from || (order > 0 && !this.#options.hasSpace())) return;
    this.#options.onPrepareReceived(from, ballot);
    this.#phase = onPrepare(this.#followerContext(step), from, message);
  }

  #handleAcceptSync(step: StepBuilder, from: ReplicaId, message: AcceptSync): void {
    if (this.#hasOtherBallot(step, from, message.ballot) || this.#phase.kind !== 'promised') return;
    this.#phase = onAcceptSync(this.#followerContext(step), this.#phase, from, message);
  }

  #handleAcceptDecide(step: StepBuilder, from: ReplicaId, message: AcceptDecide): void {
    if (this.#hasOtherBallot(step, from, message.ballot) || this.#phase.kind !== 'following') return;
    this.#phase = onAcceptDecide(this.#followerContext(step), this.#phase, from, message);
  }

  #handleConfirm(step: StepBuilder, from: ReplicaId, { ballot, number }: Confirm): void {
    // A full disk keeps this replica from promising the ballot. A read only needs to know that it has promised no higher one (R7).
    const cannotPromise =
      !this.#options.hasSpace() && this.#log.isIntact && compareBallots(ballot, this.#log.promised) > 0;
    if (!cannotPromise && this.#hasOtherBallot(step, from, ballot)) return;
    step.send(from, { kind: 'confirmed', ballot, number });
  }

  #handleCompacted(step: StepBuilder, from: ReplicaId, { ballot, floor }: Compacted): void {
    if (this.#hasOtherBallot(step, from, ballot) || this.#phase.kind !== 'promised') return;
    if (this.#log.decidedEnd >= floor) {
      this.#phase = requestPrepare(step, from, this.#log);
    } else {
      this.#phase = { kind: 'recovering', retryInTicks: followerTimeoutTicks };
      step.emit({ kind: 'compacted', peer: from, floor });
    }
  }

  /**
   * Whether the ballot of a leader's message differs from the promised one. A lower ballot is refused; a higher one
   * means that its Prepare was lost.
   */
  #hasOtherBallot(step: StepBuilder, from: ReplicaId, ballot: Ballot): boolean {
    const { promised } = this.#log;
    const order = compareBallots(ballot, promised);
    if (order < 0) this.#refuse(step, from);
    else if (order > 0) step.send(from, { kind: 'prepare-request', promised });
    else this.#options.onLeaderMessage(from, ballot);
    return order !== 0;
  }

  #refuse(step: StepBuilder, from: ReplicaId): void {
    const { promised } = this.#log;
    if (promised !== undefined) step.send(from, { kind: 'not-accepted', promised });
  }

  #handlePrepareRequest(step: StepBuilder, from: ReplicaId, { promised }: PrepareRequest): void {
    const phase = this.#phase;
    if (!isLeader(phase)) return;
    if (promised !== undefined && compareBallots(promised, phase.ballot) > 0) {
      this.#handleNotAccepted(step, from, { kind: 'not-accepted', promised });
    } else {
      sendPrepare(this.#leaderContext(step), phase, from);
    }
  }

  #handleNotAccepted(step: StepBuilder, from: ReplicaId, message: NotAccepted): void {
    const { promised } = message;
    const phase = this.#phase;
    if (!isLeader(phase) || compareBallots(promised, phase.ballot) <= 0) return;
    this.#options.onRefusal(from, promised);
    if (compareBallots(promised, this.#higherBallotSeen) > 0) this.#higherBallotSeen = promised;
    if (!onNotAccepted(this.#leaderContext(step), phase, from, message)) {
      this.#phase = { kind: 'recovering', retryInTicks: followerTimeoutTicks };
    }
  }

  #handleReply(step: StepBuilder, from: ReplicaId, message: Reply): void {
    const phase = this.#phase;
    if (!isLeader(phase) || compareBallots(message.ballot, phase.ballot) !== 0) return;
    this.#options.onFollowerReply(from);
    const context = this.#leaderContext(step);
    if (message.kind === 'promise') {
      this.#phase = onPromise(context, phase, from, message);
      return;
    }
    if (phase.kind !== 'leading') return;
    switch (message.kind) {
      case 'page-received':
        onPageReceived(context, phase, from, message);
        break;
      case 'accepted':
        onAccepted(context, phase, from, message);
        break;
      case 'confirmed':
        step.emit({ kind: 'confirmed', peer: from, number: message.number });
    }
  }

  #leaderContext(step: StepBuilder): LeaderContext {
    const { me, peers, epoch, hasSpace, isConnected } = this.#options;
    return {
      me,
      peers: peers(),
      epoch: epoch(),
      log: this.#log,
      step,
      hasSpace: hasSpace(),
      isConnected,
      nextSync: (peer) => {
        const sync = (this.#syncs.get(peer) ?? 0) + 1;
        this.#syncs.set(peer, sync);
        return sync;
      },
    };
  }

  #followerContext(step: StepBuilder): FollowerContext {
    return { log: this.#log, step, hasSpace: this.#options.hasSpace() };
  }
}
