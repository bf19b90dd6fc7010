import { compareBallots, epochOfBallot, type Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { includesMajority, type Epoch } from '../../replicated-log/membership.js';
import type { AcceptedLog } from './accepted-log.js';
import { requestPrepare, onAcceptDecide, onAcceptSync, onPrepare, recovering } from './follower.js';
import type { Election } from './election.js';
import { checkFreshBallot } from './invariants.js';
import { KnownVotes } from './known-votes.js';
import {
  append,
  tryLead,
  onAccepted,
  onLeaderTick,
  onNotAccepted,
  onPageReceived,
  onPromise,
  reportVote,
  sendPrepare,
  broadcastPrepare,
  sendThrough,
  type LeaderContext,
} from './leader.js';
import type {
  AcceptDecide,
  Accepted,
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
import type { Step } from './step.js';

export type SequencePaxosOptions = Omit<LeaderContext, 'nextSync'> & { readonly mayAccept: () => boolean };

type Reply = Extract<SequencePaxosMessage, { kind: 'promise' | 'page-received' | 'accepted' | 'confirmed' }>;

const isLeader = (phase: Phase): phase is Preparing | Leading =>
  phase.kind === 'preparing' || phase.kind === 'leading';

/** Replicates one log under the leader that the election selects. */
export class SequencePaxos {
  phase: Phase = recovering;
  readonly #context: LeaderContext;
  readonly #election: Election;
  readonly #log: AcceptedLog;
  readonly #votes: KnownVotes;
  readonly #step: Step;
  readonly #mayAccept: () => boolean;
  /** The highest ballot in a refusal. Only used to redirect clients. */
  #higherBallotSeen: Ballot | undefined;

  /** @param election learns from the messages of the log who is alive, and which ballots are in use */
  constructor(options: SequencePaxosOptions, election: Election) {
    const syncs = new Map<ReplicaId, number>();
    const nextSync = (peer: ReplicaId): number => {
      const sync = (syncs.get(peer) ?? 0) + 1;
      syncs.set(peer, sync);
      return sync;
    };
    this.#context = { ...options, nextSync };
    this.#election = election;
    this.#log = options.log;
    this.#votes = new KnownVotes(options.log);
    this.#step = options.step;
    this.#mayAccept = options.mayAccept;
  }

  /** Whether a peer has promised a higher ballot than this leader's. */
  hasPromisedHigher(peer: ReplicaId): boolean {
    return isLeader(this.phase) && this.phase.followers.get(peer)?.kind === 'refused';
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
  startPreparing(ballot: Ballot): void {
    checkFreshBallot(this.#log.promised, ballot);
    this.#step.record(this.#log.promise(ballot));
    this.#step.ackAfterSync({ kind: 'local-promise', ballot });
    this.#higherBallotSeen = undefined;
    this.phase = { kind: 'preparing', ballot, isPromiseDurable: false, followers: new Map() };
    broadcastPrepare(this.#context, this.phase);
  }

  /** Ends the ballot of this leader, or that of the leader that this replica follows (R20). */
  enterEpoch(epoch: Epoch): void {
    // The followers learn from it that the epoch is over.
    this.sendThrough(this.#log.decidedEnd, this.#context.peers());
    this.phase = recovering;
    this.#context.epoch = epoch;
  }

  /** Handles the start or end of a session: messages of the earlier session may be lost. */
  connectionChanged(peer: ReplicaId): void {
    if (isLeader(this.phase)) sendPrepare(this.#context, this.phase, peer);
    else if (this.phase.kind !== 'recovering' && this.phase.ballot.replica === peer) {
      // The leader sends Prepare when a session starts.
      this.phase = { kind: 'recovering', retryInTicks: followerTimeoutTicks };
    }
  }

  /** Appends values to the log. @throws RangeError unless this replica leads */
  propose(values: readonly Uint8Array[]): void {
    append(this.#context, this.#leading('proposed'), values);
  }

  /** Sends those of `peers` that follow this leader what they lack of the entries and decisions below `end`. */
  sendThrough(end: Slot, peers: readonly ReplicaId[]): void {
    const { phase } = this;
    if (phase.kind === 'leading') for (const peer of peers) sendThrough(this.#context, phase, peer, end);
  }

  /** Asks a peer whether its promise is still this leader's ballot. @throws RangeError unless this replica leads */
  confirmLeadership(peer: ReplicaId, number: number): void {
    const { ballot, reportedEnds } = this.#leading('asked to confirm');
    const asksVote = (reportedEnds.get(peer) ?? 0) > this.#log.decidedEnd;
    this.#step.send(peer, { kind: 'confirm', ballot, number, ...(asksVote && { asksVote }) });
  }

  reportVote(peer: ReplicaId, end: Slot): boolean {
    return this.phase.kind === 'leading' && reportVote(this.#context, this.phase, peer, end);
  }

  /** Counts the vote of this follower, whose records are on disk now. */
  onVoteSynced(vote: Accepted): void {
    this.#votes.onOwnVote(vote);
    this.#decideByVotes();
  }

  #decideByVotes(): void {
    if (this.phase.kind === 'following') this.#log.decide(this.#votes.chosenEnd(this.phase.ballot));
  }

  #leading(what: string): Leading {
    if (this.phase.kind !== 'leading') throw new RangeError(`${what} while ${this.phase.kind}`);
    return this.phase;
  }

  discardBelow(floor: Slot): void {
    // A follower must not need a snapshot for entries that were only held back.
    this.sendThrough(Math.min(floor, this.#log.decidedEnd), this.#context.peers());
    this.#log.discardBelow(floor);
  }

  installSnapshot(through: Slot): void {
    const { acceptedEnd: endBefore, decidedEnd: decidedBefore } = this.#log;
    if (through < decidedBefore) this.discardBelow(through + 1);
    this.#log.installSnapshot(through);
    if (this.phase.kind === 'leading') {
      // A later leader may have decided other values than those that the followers of this one hold (R12).
      if (through >= decidedBefore) this.phase = recovering;
    } else if (this.phase.kind === 'preparing') {
      // Earlier promises start at the previous end of the log, and may be older than the decisions in the snapshot.
      broadcastPrepare(this.#context, this.phase);
    } else if (this.phase.kind === 'recovering') {
      this.phase = recovering;
    } else if (this.#log.acceptedEnd !== endBefore) {
      this.phase = requestPrepare(this.#step, this.phase.ballot.replica, this.#log);
    }
  }

  /** Counts the local promise or vote, whose record is on disk now. */
  handleLocalAck(ack: LocalAck): void {
    const phase = this.phase;
    if (!isLeader(phase) || compareBallots(phase.ballot, ack.ballot) !== 0) return;
    const context = this.#context;
    if (ack.kind === 'local-accepted') {
      if (phase.kind === 'leading') onAccepted(context, phase, this.#context.me, ack);
      if (ack.acceptedEnd > this.#log.decidedEnd) this.#step.emit({ kind: 'voted' });
    } else if (phase.kind === 'preparing') {
      this.#election.onClaimDurable(ack.ballot);
      const preparing: Preparing = { ...phase, isPromiseDurable: true };
      broadcastPrepare(context, preparing);
      this.phase = tryLead(context, preparing);
    }
  }

  receive(from: ReplicaId, message: SequencePaxosMessage): void {
    if ('ballot' in message && this.#isOfOtherEpoch(from, message)) return;
    switch (message.kind) {
      case 'prepare':
        this.#handlePrepare(from, message);
        break;
      case 'accept-sync':
        this.#handleAcceptSync(from, message);
        break;
      case 'accept-decide':
        this.#handleAcceptDecide(from, message);
        break;
      case 'confirm':
        this.#handleConfirm(from, message);
        break;
      case 'compacted':
        this.#handleCompacted(from, message);
        break;
      case 'prepare-request':
        this.#handlePrepareRequest(from, message);
        break;
      case 'not-accepted':
        this.#handleNotAccepted(from, message);
        break;
      case 'promise':
      case 'page-received':
      case 'accepted':
      case 'confirmed':
        this.#handleReply(from, message);
    }
  }

  /**
   * Whether the ballot of a message belongs to an epoch that is over, or to one that this replica has not reached. The sender of the
   * former learns the higher promise. Before the latter, this replica needs everything that was decided under other voters (R20).
   */
  #isOfOtherEpoch(
    from: ReplicaId,
    message: Extract<SequencePaxosMessage, { readonly ballot: Ballot }>,
  ): boolean {
    const order = epochOfBallot(message.ballot) - this.#context.epoch.number;
    if (order < 0) this.#refuse(from);
    return order !== 0;
  }

  /** Detects lost messages by the last number that the leader has sent. */
  checkLastSent(from: ReplicaId, sent: HeartbeatRequest['sent']): void {
    const phase = this.phase;
    if (phase.kind !== 'following' || phase.ballot.replica !== from || sent?.sync !== phase.sync) return;
    if (sent.counter > phase.counter) this.phase = requestPrepare(this.#step, from, this.#log);
  }

  /** Counts a peer as alive, and none of its messages as lost, in a round in which they wait for a busy link. */
  onDelayed(peer: ReplicaId): void {
    const { phase } = this;
    const { promised } = this.#log;
    this.#election.onFollowerReply(peer);
    if (isLeader(phase)) {
      const follower = phase.followers.get(peer);
      if (follower && 'timeout' in follower) follower.timeout.remainingTicks = follower.timeout.totalTicks;
    } else if (promised?.replica === peer && epochOfBallot(promised) === this.#context.epoch.number) {
      this.#election.onLeaderMessage(peer, promised);
      if (phase.kind === 'promised') this.phase = { ...phase, timeoutTicks: followerTimeoutTicks };
      else if (phase.kind === 'recovering' && phase.retryInTicks > 1)
        this.phase = { ...phase, retryInTicks: followerTimeoutTicks };
    }
  }

  /** Retries after timeouts. `leader` is the replica that a recovering follower requests a Prepare from. */
  tick(leader: ReplicaId | undefined): void {
    const phase = this.phase;
    if (isLeader(phase)) {
      const context = this.#context;
      onLeaderTick(context, phase);
      // The last promise may have arrived while the disk was full or a snapshot was missing.
      if (phase.kind === 'preparing') this.phase = tryLead(context, phase);
    } else if (phase.kind === 'promised') {
      const isLost = phase.timeoutTicks <= 1;
      this.phase = isLost ? recovering : { ...phase, timeoutTicks: phase.timeoutTicks - 1 };
    } else if (phase.kind === 'recovering') {
      this.phase = { ...phase, retryInTicks: phase.retryInTicks - 1 };
      if (phase.retryInTicks > 1 || leader === undefined || !this.#context.hasSpace()) return;
      if (!this.#mayAccept()) return;
      this.phase = requestPrepare(this.#step, leader, this.#log);
    }
  }

  #handlePrepare(from: ReplicaId, message: Prepare): void {
    const { ballot } = message;
    const order = compareBallots(ballot, this.#log.promised);
    if (order < 0) {
      this.#refuse(from);
      return;
    }
    if (ballot.replica !== from || (order > 0 && !this.#context.hasSpace())) return;
    this.#election.onPrepareReceived(from, ballot);
    // Each repeated promise would wait for the disk too.
    if (order === 0 && this.#leaveUnlessAccepting()) return;
    this.#votes.dropReport();
    this.phase = onPrepare(this.#context, from, message);
  }

  #handleAcceptSync(from: ReplicaId, message: AcceptSync): void {
    if (this.#hasOtherBallot(from, message.ballot) || this.phase.kind !== 'promised') return;
    if (this.#leaveUnlessAccepting()) return;
    this.phase = onAcceptSync(this.#context, this.phase, from, message);
  }

  #handleAcceptDecide(from: ReplicaId, message: AcceptDecide): void {
    if (this.#hasOtherBallot(from, message.ballot) || this.phase.kind !== 'following') return;
    if (message.values.length > 0 && this.#leaveUnlessAccepting()) return;
    const { sync, votedEnd } = message;
    const isCurrent = sync === this.phase.sync;
    this.phase = onAcceptDecide(this.#context, this.phase, from, message);
    if (votedEnd === undefined || !isCurrent) return;
    if (!includesMajority(this.#context.epoch, [this.#context.me, from])) return;
    this.#votes.onReport(votedEnd);
    this.#decideByVotes();
  }

  /** Stops following if no entries may be taken, and returns true then. A later tick asks the leader for what was missed. */
  #leaveUnlessAccepting(): boolean {
    if (this.#mayAccept()) return false;
    this.phase = recovering;
    return true;
  }

  #handleConfirm(from: ReplicaId, { ballot, number, asksVote }: Confirm): void {
    // A full disk keeps this replica from promising the ballot. A read only needs to know that it has promised no higher one (R7).
    const cannotPromise =
      !this.#context.hasSpace() && this.#log.isIntact && compareBallots(ballot, this.#log.promised) > 0;
    if (!cannotPromise && this.#hasOtherBallot(from, ballot)) return;
    const durableEnd = asksVote && this.#votes.durableEnd(ballot);
    // The vote may have been lost, and a full disk prevents the AcceptSync that would repeat it. The floor can come from a snapshot (R12).
    if (durableEnd !== undefined && durableEnd > this.#log.floor && this.phase.kind !== 'following')
      this.#step.send(from, { kind: 'accepted', ballot, acceptedEnd: durableEnd });
    this.#step.send(from, {
      kind: 'confirmed',
      ballot,
      number,
      ...(durableEnd !== undefined && { durableEnd }),
    });
  }

  #handleCompacted(from: ReplicaId, { ballot, floor }: Compacted): void {
    if (this.#hasOtherBallot(from, ballot) || this.phase.kind !== 'promised') return;
    if (this.#log.decidedEnd >= floor) {
      this.phase = requestPrepare(this.#step, from, this.#log);
    } else {
      this.phase = { kind: 'recovering', retryInTicks: followerTimeoutTicks };
      this.#step.emit({ kind: 'compacted', peer: from, floor });
    }
  }

  /**
   * Whether the ballot of a leader's message differs from the promised one. A lower ballot is refused; a higher one
   * means that its Prepare was lost.
   */
  #hasOtherBallot(from: ReplicaId, ballot: Ballot): boolean {
    const { promised } = this.#log;
    const order = compareBallots(ballot, promised);
    if (order < 0) this.#refuse(from);
    else if (order > 0) this.#step.send(from, { kind: 'prepare-request', promised });
    else this.#election.onLeaderMessage(from, ballot);
    return order !== 0;
  }

  #refuse(from: ReplicaId): void {
    const { promised } = this.#log;
    if (promised !== undefined) this.#step.send(from, { kind: 'not-accepted', promised });
  }

  #handlePrepareRequest(from: ReplicaId, { promised }: PrepareRequest): void {
    const phase = this.phase;
    if (!isLeader(phase)) return;
    if (promised !== undefined && compareBallots(promised, phase.ballot) > 0) {
      this.#handleNotAccepted(from, { kind: 'not-accepted', promised });
    } else {
      sendPrepare(this.#context, phase, from);
    }
  }

  #handleNotAccepted(from: ReplicaId, message: NotAccepted): void {
    const { promised } = message;
    const phase = this.phase;
    if (!isLeader(phase) || compareBallots(promised, phase.ballot) <= 0) return;
    this.#election.onRefusal(from, promised);
    if (compareBallots(promised, this.#higherBallotSeen) > 0) this.#higherBallotSeen = promised;
    if (!onNotAccepted(this.#context, phase, from, message)) {
      this.phase = { kind: 'recovering', retryInTicks: followerTimeoutTicks };
    }
  }

  #handleReply(from: ReplicaId, message: Reply): void {
    const phase = this.phase;
    if (!isLeader(phase) || compareBallots(message.ballot, phase.ballot) !== 0) return;
    this.#election.onFollowerReply(from);
    const context = this.#context;
    if (message.kind === 'promise') {
      this.phase = onPromise(context, phase, from, message);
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
        this.#step.emit({
          kind: 'confirmed',
          peer: from,
          number: message.number,
          durableEnd: message.durableEnd,
        });
    }
  }
}
