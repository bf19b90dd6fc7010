import { compareBallots, type Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import {
  countVoters,
  includesMajority,
  majorityOfVoters,
  type Epoch,
  type Epochs,
} from '../../replicated-log/membership.js';
import type { LogState } from './accepted-log.js';
import { Election } from './election.js';
import { checkQuorumConnected } from './invariants.js';
import type { LocalAck, Message, OmnipaxosRecord } from './messages.js';
import type { Phase } from './phase.js';
import { SequencePaxos } from './sequence-paxos.js';
import { StepBuilder, type OmnipaxosStep } from './step.js';

export interface OmnipaxosCoreOptions {
  readonly me: ReplicaId;
  /** All other members. Those without a vote follow the leader too. */
  readonly peers: () => readonly ReplicaId[];
  readonly epochs: Epochs;
  readonly log: LogState;
  /** Whether this replica may promise and vote (R6, R11). Until then it sends no messages. */
  readonly mayVote: () => boolean;
  /** Whether records can be written (R15). */
  readonly hasSpace: () => boolean;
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
 * The deterministic core of an OmniPaxos replica: ballot leader election and Sequence Paxos. Every input returns a
 * step: records to persist, messages to send at once, and messages to send after the fsync. The core uses no clock,
 * socket or disk; each heartbeat round ends with a `tick`.
 */
export class OmnipaxosCore {
  readonly #options: OmnipaxosCoreOptions;
  readonly #election: Election;
  readonly #sequencePaxos: SequencePaxos;
  readonly #connected = new Set<ReplicaId>();
  #epoch: Epoch;

  constructor(options: OmnipaxosCoreOptions) {
    const { me, epochs, log } = options;
    this.#options = options;
    this.#epoch = epochs.current;
    const election = new Election({ me, epoch: this.#epoch, promised: log.promised });
    this.#election = election;
    this.#sequencePaxos = new SequencePaxos({
      ...options,
      epoch: () => this.#epoch,
      isConnected: (peer) => this.#connected.has(peer),
      onPrepareReceived: (from, ballot) => {
        election.onPrepareReceived(from, ballot);
      },
      onLeaderMessage: (from, ballot) => {
        election.onLeaderMessage(from, ballot);
      },
      onFollowerReply: (from) => {
        election.onFollowerReply(from);
      },
      onRefusal: (from, promised) => {
        election.onRefusal(from, promised);
      },
      onClaimDurable: (ballot) => {
        election.onClaimDurable(ballot);
      },
    });
  }

  /** The epoch of the ballots in use: that of the first slot which is not decided, as far as the log is applied. */
  get epoch(): Epoch {
    return this.#epoch;
  }

  /** Whether this leader may append another entry: its ballot ends with its epoch (R20), and the epoch of the slot must be known (R17). */
  get canAppend(): boolean {
    return this.#options.epochs.at(this.log.acceptedEnd)?.number === this.#epoch.number;
  }

  get phase(): Phase {
    return this.#sequencePaxos.phase;
  }

  get log(): SequencePaxos['log'] {
    return this.#sequencePaxos.log;
  }

  get election(): Pick<
    Election,
    'leader' | 'isQuorumConnected' | 'hasLiveLeader' | 'lateHeartbeats' | 'round'
  > {
    return this.#election;
  }

  get leadership(): Leadership {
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
    if (phase.kind === 'following') return phase.acceptsSubmissions ? phase.ballot : undefined;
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
    for (const id of this.#epoch.voters)
      if (id === this.#options.me || (respondingPeers.has(id) && !this.#sequencePaxos.hasPromisedHigher(id)))
        supporters += 1;
    return supporters >= majorityOfVoters(this.#epoch);
  }

  /** Records that restore promise and accepted ballot; the log keeps the entries from the floor on (R5). */
  liveRecords(): OmnipaxosRecord[] {
    return this.#sequencePaxos.liveRecords();
  }

  /** Sends the first heartbeat requests. */
  start(): OmnipaxosStep {
    return this.#step((step) => {
      this.#requestHeartbeats(step);
    });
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
  enterEpoch(): OmnipaxosStep {
    return this.#step((step) => {
      const { me, epochs } = this.#options;
      const epoch = epochs.at(this.log.decidedEnd);
      if (epoch === undefined || epoch.number === this.#epoch.number) return;
      const formerLeader = this.#election.leader?.replica;
      this.#sequencePaxos.endEpoch(step, this.#connected);
      this.#epoch = epoch;
      this.#election.enterEpoch(epoch);
      const { voters } = epoch;
      const first = voters.find((id) => id === formerLeader) ?? voters[0];
      // The Prepare of a new leader can arrive before the last decision of the former one, and is dropped then.
      if (first !== undefined && first !== me && first !== formerLeader && this.#options.mayVote())
        step.send(first, { kind: 'prepare-request', promised: this.log.promised });
      if (first !== me || !this.#isEligible || !includesMajority(epoch, [me, ...this.#connected])) return;
      this.#sequencePaxos.startPreparing(step, this.#election.claim({ promised: this.log.promised }));
    });
  }

  /** Claims a ballot although the leader is alive, because the leader has asked for it. */
  takeOver(): OmnipaxosStep {
    return this.#step((step) => {
      const { promised } = this.log;
      if (this.phase.kind === 'following' && this.#isEligible && this.#election.isQuorumConnected)
        this.#sequencePaxos.startPreparing(step, this.#election.claim({ promised }));
    });
  }

  /** Whether this replica could lead. */
  get #isEligible(): boolean {
    const { me, mayVote, hasSpace } = this.#options;
    return this.#epoch.voters.includes(me) && mayVote() && hasSpace() && this.log.isIntact;
  }

  /** Ends a heartbeat round. */
  tick(): OmnipaxosStep {
    return this.#step((step) => {
      const leader = this.#likelyLeader();
      const isReachable = leader !== undefined && this.#connected.has(leader);
      this.#sequencePaxos.tick(step, isReachable ? leader : undefined);
      const claim = this.#election.endRound({
        promised: this.log.promised,
        eligible: this.#isEligible,
        isConnected: (peer) => this.#connected.has(peer),
      });
      if (claim !== undefined) {
        const connected = [this.#options.me, ...this.#election.respondingPeers];
        checkQuorumConnected(countVoters(this.#epoch, connected), majorityOfVoters(this.#epoch));
        this.#sequencePaxos.startPreparing(step, claim);
      }
      this.#requestHeartbeats(step);
    });
  }

  /** Handles the start of a session with a peer. */
  connected(peer: ReplicaId): OmnipaxosStep {
    this.#connected.add(peer);
    return this.#step((step) => {
      this.#sequencePaxos.connectionChanged(step, peer);
      // Requests a heartbeat at once, so that the peer counts as reachable in this round.
      this.#requestHeartbeat(step, peer);
    });
  }

  disconnected(peer: ReplicaId): OmnipaxosStep {
    this.#connected.delete(peer);
    this.#election.onDisconnected(peer);
    return this.#step((step) => {
      this.#sequencePaxos.connectionChanged(step, peer);
      step.emit({ kind: 'disconnected', peer });
    });
  }

  /** Appends values to the log. @throws RangeError unless this replica leads */
  propose(values: readonly Uint8Array[]): OmnipaxosStep {
    return this.#step((step) => {
      this.#sequencePaxos.propose(step, values);
    });
  }

  /** Sends the decided index to those of `peers` that have not received it yet. */
  sendDecided(peers: Iterable<ReplicaId> = this.#connected): OmnipaxosStep {
    return this.#step((step) => {
      this.#sequencePaxos.sendDecided(step, peers);
    });
  }

  /**
   * Asks `peers` whether their promise is still this leader's ballot. Each confirmation is emitted as an event.
   * @throws RangeError unless this replica leads
   */
  confirmLeadership(number: number, peers: Iterable<ReplicaId> = this.#connected): OmnipaxosStep {
    return this.#step((step) => {
      for (const peer of peers) this.#sequencePaxos.confirmLeadership(step, peer, number);
    });
  }

  /** Drops the entries below `floor`, which must be on disk already (R3). */
  discardBelow(floor: Slot): void {
    this.#sequencePaxos.discardBelow(floor);
  }

  /** Continues from a snapshot through `through`. The floor above it is on disk already (R12). */
  installSnapshot(through: Slot): OmnipaxosStep {
    return this.#step((step) => {
      const before = this.phase;
      this.#sequencePaxos.installSnapshot(step, through);
      if (before.kind === 'leading' && this.phase !== before) this.#election.resign();
      if (before.kind !== 'recovering' || !this.#options.mayVote()) return;
      // The snapshot may lead into an epoch whose leader is unknown here. Only a leader answers.
      for (const peer of this.#connected)
        step.send(peer, { kind: 'prepare-request', promised: this.log.promised });
    });
  }

  /** Counts the local promise or vote, whose record is on disk now. */
  handleLocalAck(ack: LocalAck): OmnipaxosStep {
    return this.#step((step) => {
      this.#sequencePaxos.handleLocalAck(step, ack);
    });
  }

  isConnected(peer: ReplicaId): boolean {
    return this.#connected.has(peer);
  }

  /** Handles a message of the current session. */
  receive(from: ReplicaId, message: Message): OmnipaxosStep {
    return this.#step((step) => {
      if (!this.#options.mayVote()) return;
      switch (message.kind) {
        case 'heartbeat-request':
          step.send(from, this.#election.replyTo(message));
          this.#sequencePaxos.checkLastSent(step, from, message.sent);
          break;
        case 'heartbeat':
          this.#election.onHeartbeat(from, message);
          break;
        case 'submit':
        case 'submitted':
        case 'read-index-request':
        case 'read-index':
          step.emit({ kind: 'client-message', peer: from, message });
          break;
        default:
          this.#sequencePaxos.receive(step, from, message);
      }
    });
  }

  #requestHeartbeats(step: StepBuilder): void {
    for (const peer of this.#connected) this.#requestHeartbeat(step, peer);
  }

  #requestHeartbeat(step: StepBuilder, peer: ReplicaId): void {
    if (!this.#options.mayVote()) return;
    const sent = this.#sequencePaxos.lastSentTo(peer);
    step.send(peer, { kind: 'heartbeat-request', round: this.#election.round, sent });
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

  #step(body: (step: StepBuilder) => void): OmnipaxosStep {
    const step = new StepBuilder();
    body(step);
    return step;
  }
}
