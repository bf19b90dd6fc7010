import { compareBallots, type Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import {
  countVoters,
  includesMajority,
  majorityOfVoters,
  type Epoch,
  type Epochs,
} from '../../replicated-log/membership.js';
import { AcceptedLog, type LogState, type LogView } from './accepted-log.js';
import { Election, type LocalStatus } from './election.js';
import { Heartbeats } from './heartbeats.js';
import { checkQuorumConnected } from './invariants.js';
import type { Accepted, LocalAck, Message, OmnipaxosRecord } from './messages.js';
import type { Phase } from './phase.js';
import { SequencePaxos } from './sequence-paxos.js';
import type { Step } from './step.js';

export interface OmnipaxosCoreOptions {
  readonly me: ReplicaId;
  /** All other members. Those without a vote follow the leader too. */
  readonly peers: () => readonly ReplicaId[];
  readonly epochs: Epochs;
  readonly log: LogState;
  /** Receives the effects of each input. */
  readonly step: Step;
  /** Whether this replica may promise and vote (R6, R11). Until then it sends no messages. */
  readonly mayVote: () => boolean;
  /** Whether records can be written (R15). */
  readonly hasSpace: () => boolean;
  /** Default: it may. */
  readonly mayLead?: (() => boolean) | undefined;
  /** Whether to leave a claim to the others at the end of a round. Default: no. */
  readonly mustDefer?: LocalStatus['mustDefer'];
  /** Whether a follower may take entries. Default: it may. */
  readonly mayAccept?: (() => boolean) | undefined;
}

/** The role of a replica as clients see it. */
export type Leadership =
  /** Leads and is connected to a majority. */
  | { readonly kind: 'leading'; readonly ballot: Ballot }
  /** Elected, but still collecting promises. */
  | { readonly kind: 'preparing'; readonly ballot: Ballot }
  /** Another replica leads. The leader is named only if this replica is connected to it or a peer has reported it. */
  | { readonly kind: 'following'; readonly leader: ReplicaId | undefined };

/**
 * The deterministic core of an OmniPaxos replica: ballot leader election and Sequence Paxos. Every input fills the
 * step with records to persist, messages to send at once, and messages to send after the fsync. The core uses no clock,
 * socket or disk; each heartbeat round ends with a `tick`.
 */
export class OmnipaxosCore {
  readonly log: LogView;
  /** The epoch of the ballots in use: that of the first slot which is not decided, as far as the log is applied. */
  epoch: Epoch;
  /** Stays the same object until the role, the ballot or the leader changes. */
  leadership: Leadership;
  readonly #options: OmnipaxosCoreOptions;
  readonly #log: AcceptedLog;
  readonly #step: Step;
  readonly #election: Election;
  readonly #heartbeats: Heartbeats;
  readonly #sequencePaxos: SequencePaxos;
  readonly #connected = new Set<ReplicaId>();

  constructor(options: OmnipaxosCoreOptions) {
    const { me, peers, hasSpace, step, mayAccept = () => true } = options;
    const epoch = options.epochs.current;
    const log = new AcceptedLog(options.log);
    const isConnected = (peer: ReplicaId): boolean => this.#connected.has(peer);
    this.log = this.#log = log;
    this.epoch = epoch;
    this.#options = options;
    this.#step = step;
    this.#election = new Election({ me, epoch, promised: log.promised });
    this.#sequencePaxos = new SequencePaxos(
      { me, peers, epoch, log, step, hasSpace, mayAccept, isConnected },
      this.#election,
    );
    this.#heartbeats = new Heartbeats(me, this, this.#election, step);
    this.leadership = this.#currentLeadership();
  }

  /** Whether a slot is known to belong to the present epoch (R17). A leader fills no other slot, because its ballot ends there (R20). */
  isInEpoch(slot: Slot): boolean {
    return this.#options.epochs.at(slot)?.number === this.epoch.number;
  }

  get phase(): Phase {
    return this.#sequencePaxos.phase;
  }

  get election(): Pick<
    Election,
    'leader' | 'isQuorumConnected' | 'hasLiveLeader' | 'isLed' | 'lateHeartbeats' | 'round'
  > {
    return this.#election;
  }

  /** The owner of the highest ballot that this replica follows. A promise shows it before the election does, at the end of a round. */
  get latestLeader(): ReplicaId | undefined {
    const { leader } = this.#election;
    const { promised } = this.log;
    return (compareBallots(promised, leader) > 0 ? promised : leader)?.replica;
  }

  /** See `Election.hasAnswered`. */
  hasAnswered(peer: ReplicaId, round: number): boolean {
    return this.#election.hasAnswered(peer, round);
  }

  /** The peers that were not asked for a heartbeat when this round began. */
  get excusedPeers(): ReadonlySet<ReplicaId> {
    return this.#election.excused;
  }

  /** Ends every input that can change the leadership. Those of a round under a stable leader cannot. */
  #updateLeadership(): void {
    const leadership = this.#currentLeadership();
    if (!isSameLeadership(this.leadership, leadership)) this.leadership = leadership;
  }

  #currentLeadership(): Leadership {
    const { phase } = this;
    if (phase.kind !== 'leading' && phase.kind !== 'preparing') {
      return { kind: 'following', leader: this.#leaderForClients() };
    }
    if (!this.#election.isQuorumConnected) return { kind: 'following', leader: undefined };
    if (!this.#hasMajority()) return { kind: 'following', leader: this.#leaderForClients() };
    return { kind: phase.kind, ballot: phase.ballot };
  }

  /** The ballot of the leader that appends the values of this replica, which may lead itself; undefined if there is none. */
  get submissionBallot(): Ballot | undefined {
    const { phase, leadership } = this;
    if (phase.kind === 'following') return phase.ballot;
    return leadership.kind === 'leading' ? leadership.ballot : undefined;
  }

  /** Whether this replica leads, or follows a leader that responded in the last round. */
  get hasLeader(): boolean {
    if (this.phase.kind === 'following') return this.#election.hasLiveLeader;
    return this.leadership.kind === 'leading';
  }

  /** Whether a majority responded in the last round without having promised a higher ballot. */
  #hasMajority(): boolean {
    const { respondingPeers } = this.#election;
    let supporters = 0;
    for (const id of this.epoch.voters)
      if (id === this.#options.me || (respondingPeers.has(id) && !this.#sequencePaxos.hasPromisedHigher(id)))
        supporters += 1;
    return supporters >= majorityOfVoters(this.epoch);
  }

  /** Records that restore promise and accepted ballot; the log keeps the entries from the floor on (R5). */
  liveRecords(): OmnipaxosRecord[] {
    return this.#sequencePaxos.liveRecords();
  }

  /** Sends the first heartbeat requests. */
  start(): void {
    this.#requestHeartbeats(this.#connected);
  }

  /**
   * Whether the connection to the leader has ended and a majority has responded in this round: waiting longer would not change the
   * result of the election.
   */
  get isLeaderGone(): boolean {
    const leader = this.#election.leader?.replica;
    const isConnected = leader === this.#options.me || (leader !== undefined && this.#connected.has(leader));
    return !isConnected && this.#election.hasMajorityResponded;
  }

  /**
   * Begins the next epoch if the last slot of the current one is decided (R20). To be called when slots have been applied, which
   * shows the next voters. The former leader claims the first ballot if it is a voter, else the first voter does.
   */
  enterEpoch(): void {
    const { me, epochs } = this.#options;
    const epoch = epochs.at(this.log.decidedEnd);
    if (epoch === undefined || epoch.number === this.epoch.number) return;
    const formerLeader = this.#election.leader?.replica;
    this.#sequencePaxos.enterEpoch(epoch);
    this.epoch = epoch;
    this.#election.enterEpoch(epoch);
    const { voters } = epoch;
    const first = voters.find((id) => id === formerLeader) ?? voters[0];
    // The Prepare of a new leader can arrive before the last decision of the former one, and is dropped then.
    if (first !== undefined && first !== me && first !== formerLeader && this.#options.mayVote())
      this.#step.send(first, { kind: 'prepare-request', promised: this.log.promised });
    if (first === me && this.#isEligible() && includesMajority(epoch, [me, ...this.#connected]))
      this.#sequencePaxos.startPreparing(this.#election.claim({ promised: this.log.promised }));
    this.#updateLeadership();
  }

  /** Claims a ballot although the leader is alive, because the leader has asked for it. */
  takeOver(): void {
    const { promised } = this.log;
    if (this.phase.kind === 'following' && this.#isEligible() && this.#election.isQuorumConnected)
      this.#sequencePaxos.startPreparing(this.#election.claim({ promised }));
    this.#updateLeadership();
  }

  /** Whether this replica could lead. */
  #isEligible(): boolean {
    const { me, mayVote, mayLead, hasSpace } = this.#options;
    return (
      this.epoch.voters.includes(me) && mayVote() && mayLead?.() !== false && hasSpace() && this.log.isIntact
    );
  }

  /** Ends a heartbeat round. @param delayed the peers whose messages wait for a busy link */
  tick(delayed: readonly ReplicaId[] = []): void {
    for (const peer of delayed) this.#sequencePaxos.onDelayed(peer);
    const leader = this.#likelyLeader();
    const isReachable = leader !== undefined && this.#connected.has(leader);
    this.#sequencePaxos.tick(isReachable ? leader : undefined);
    const { phase } = this;
    const hasLeaderResponded =
      phase.kind === 'following' && this.#election.hasHeartbeatOf(phase.ballot.replica);
    const claim = this.#election.endRound({
      promised: this.log.promised,
      eligible: this.#isEligible(),
      isConnected: (peer) => this.#connected.has(peer),
      mustDefer: this.#options.mustDefer,
    });
    if (claim !== undefined) {
      const connected = [this.#options.me, ...this.#election.respondingPeers];
      checkQuorumConnected(countVoters(this.epoch, connected), majorityOfVoters(this.epoch));
      this.#sequencePaxos.startPreparing(claim);
    }
    if (this.#options.mayVote()) this.#heartbeats.startRound(this.#connected, hasLeaderResponded);
    this.#updateLeadership();
  }

  /** Handles the start of a session with a peer. */
  connected(peer: ReplicaId): void {
    this.#connected.add(peer);
    this.#sequencePaxos.connectionChanged(peer);
    // Requests a heartbeat at once, so that the peer counts as reachable in this round.
    this.#requestHeartbeats([peer]);
    this.#updateLeadership();
  }

  disconnected(peer: ReplicaId): void {
    this.#connected.delete(peer);
    this.#election.onDisconnected(peer);
    // If this was the leader, a claim at the end of this round needs their responses.
    this.#requestHeartbeats(this.#election.excused);
    this.#sequencePaxos.connectionChanged(peer);
    this.#step.emit({ kind: 'disconnected', peer });
    this.#updateLeadership();
  }

  /** Appends values to the log, and sends them to `recipients`. @throws RangeError unless this replica leads */
  propose(values: readonly Uint8Array[], recipients = this.#options.peers()): void {
    this.#sequencePaxos.propose(values);
    this.sendThrough(this.log.acceptedEnd, recipients);
  }

  /** Sends followers what they lack of the entries and decisions below `end`. */
  sendThrough(end: Slot, peers = this.#options.peers()): void {
    this.#sequencePaxos.sendThrough(end, peers);
  }

  /** Lets a follower decide the entries below `end`, and returns whether it may (R28). Only a leader decides the end of an epoch (R20). */
  reportVote(peer: ReplicaId, end: Slot): boolean {
    return this.isInEpoch(end) && this.#sequencePaxos.reportVote(peer, end);
  }

  /** Counts the vote of this follower, whose records are on disk now. */
  onVoteSynced(vote: Accepted): void {
    this.#sequencePaxos.onVoteSynced(vote);
  }

  /** Returns the record of the decided index, unless it has been written with entries. */
  takeDecided(): OmnipaxosRecord[] {
    return this.#log.takeDecided();
  }

  /**
   * Asks `peers` whether their promise is still this leader's ballot. Each confirmation is emitted as an event.
   * @throws RangeError unless this replica leads
   */
  confirmLeadership(number: number, peers: Iterable<ReplicaId> = this.#connected): void {
    for (const peer of peers) this.#sequencePaxos.confirmLeadership(peer, number);
  }

  /** Drops the entries below `floor`, which must be on disk already (R3). */
  discardBelow(floor: Slot): void {
    this.#sequencePaxos.discardBelow(floor);
  }

  /** Continues from a snapshot through `through`. The floor above it is on disk already (R12). */
  installSnapshot(through: Slot): void {
    const before = this.phase;
    this.#sequencePaxos.installSnapshot(through);
    if (before.kind === 'leading' && this.phase !== before) this.#election.resign();
    this.#updateLeadership();
    if (before.kind !== 'recovering' || !this.#options.mayVote()) return;
    // The snapshot may lead into an epoch whose leader is unknown here. Only a leader answers.
    for (const peer of this.#connected)
      this.#step.send(peer, { kind: 'prepare-request', promised: this.log.promised });
  }

  /** Counts the local promise or vote, whose record is on disk now. */
  handleLocalAck(ack: LocalAck): void {
    this.#sequencePaxos.handleLocalAck(ack);
    if (ack.kind === 'local-promise') this.#updateLeadership();
  }

  isConnected(peer: ReplicaId): boolean {
    return this.#connected.has(peer);
  }

  /** Handles a message of the current session. */
  receive(from: ReplicaId, message: Message): void {
    if (!this.#options.mayVote()) return;
    switch (message.kind) {
      case 'heartbeat-request':
        this.#heartbeats.respond(from, message);
        this.#sequencePaxos.checkLastSent(from, message.sent);
        break;
      case 'heartbeat':
        this.#election.onHeartbeat(from, message);
        break;
      case 'probe':
      case 'probe-reply':
        break;
      case 'submit':
      case 'submitted':
      case 'read-index-request':
      case 'read-index':
        this.#step.emit({ kind: 'client-message', peer: from, message });
        break;
      case 'accept-decide':
      case 'accepted':
      case 'confirm':
      case 'confirmed':
        this.#sequencePaxos.receive(from, message);
        break;
      default:
        this.#sequencePaxos.receive(from, message);
        this.#updateLeadership();
    }
  }

  #requestHeartbeats(peers: Iterable<ReplicaId>): void {
    if (this.#options.mayVote()) for (const peer of peers) this.#heartbeats.ask(peer);
  }

  /**
   * The leader that clients are redirected to. A leader without a connection to this replica is named only if its
   * followers have refused this replica.
   */
  #leaderForClients(): ReplicaId | undefined {
    const leader = this.#likelyLeader();
    if (leader === undefined || this.#connected.has(leader)) return leader;
    return leader === this.#sequencePaxos.higherBallotSeen?.replica ? leader : undefined;
  }

  /** The replica with the highest ballot seen, unless that is this one. */
  #likelyLeader(): ReplicaId | undefined {
    const candidates = [this.#election.leader, this.log.promised, this.#sequencePaxos.higherBallotSeen];
    const highest = candidates.reduce((left, right) => (compareBallots(left, right) >= 0 ? left : right));
    return highest?.replica === this.#options.me ? undefined : highest?.replica;
  }
}

export function isSameLeadership(before: Leadership, after: Leadership): boolean {
  if (before.kind === 'following') return after.kind === before.kind && before.leader === after.leader;
  return before.kind === after.kind && compareBallots(before.ballot, after.ballot) === 0;
}
