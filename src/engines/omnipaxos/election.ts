import { compareBallots, epochOfBallot, roundBeforeEpoch, type Ballot } from '../../replicated-log/ballot.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import { includesMajority, type Epoch } from '../../replicated-log/membership.js';
import type { Heartbeat, HeartbeatRequest } from './messages.js';

export interface ElectionOptions {
  readonly me: ReplicaId;
  readonly epoch: Epoch;
  /** The persisted promise, which names the last leader. */
  readonly promised: Ballot | undefined;
}

/** Local state at the end of a round. */
export interface LocalStatus {
  /** The local promise. The leader itself sent the Prepare, so following its ballot is not gossip. */
  readonly promised: Ballot | undefined;
  /** Whether this replica could lead: it is a voter and may vote, its disk has space, and its log is intact. */
  readonly eligible: boolean;
  readonly isConnected: (peer: ReplicaId) => boolean;
  /** Whether to leave a claim to the others in this round. Default: no. */
  readonly mustDefer?: ((responding: ReadonlySet<ReplicaId>) => boolean) | undefined;
}

const higher = (left: Ballot | undefined, right: Ballot | undefined): Ballot | undefined =>
  compareBallots(left, right) >= 0 ? left : right;

/**
 * Ballot leader election by quorum-connectedness, as in the OmniPaxos paper. A heartbeat carries the sender's own
 * ballot and whether the sender is connected to a majority, but not the leader it follows. At the end of each round a
 * quorum-connected replica takes the highest ballot among the quorum-connected ones. If it is higher than the leader's,
 * its owner becomes the leader. If it is lower, the leader is gone and the replica claims a higher ballot.
 *
 * Departures from the paper, which docs/internals/omnipaxos.md explains: a claim takes effect at once; a leader that misses one
 * round while its connection stands gets a second one; a heartbeat may be one round late; replication messages between
 * leader and follower count as heartbeats; a deposed leader claims again if none of the followers that refused it has a
 * live leader; a peer that is not asked in a round counts as connected, but not towards a claim. Ballots of
 * other epochs are ignored (R20).
 */
export class Election {
  readonly #options: ElectionOptions;
  #epoch: Epoch;
  #round = 0;
  /** The own ballot as sent to others, which requires its promise to be on disk. */
  #ballot: Ballot | undefined;
  #claimed: Ballot | undefined;
  #leader: Ballot | undefined;
  #respondingPeers: ReadonlySet<ReplicaId> = new Set();
  #isQuorumConnected = false;
  #isEligible = false;
  #hasLiveLeader = false;
  #isInGracePeriod = false;
  #awaitsFirstClaim = false;
  readonly #heartbeats = new Map<ReplicaId, Heartbeat>();
  readonly #prepares = new Map<ReplicaId, Ballot>();
  readonly #leaderMessages = new Map<ReplicaId, Ballot>();
  readonly #repliedFollowers = new Set<ReplicaId>();
  readonly #excused = new Set<ReplicaId>();
  readonly #refusals = new Map<ReplicaId, Ballot>();
  readonly #answeredRounds = new Map<ReplicaId, number>();
  #lateHeartbeats = 0;

  constructor(options: ElectionOptions) {
    this.#options = options;
    this.#epoch = options.epoch;
    this.#leader = options.promised;
  }

  /** Begins without a leader. The replica that is expected to claim first gets one round before the others may claim. */
  enterEpoch(epoch: Epoch): void {
    this.#epoch = epoch;
    this.resign();
    this.#isInGracePeriod = false;
    this.#awaitsFirstClaim = true;
    this.#refusals.clear();
    this.#prepares.clear();
    this.#leaderMessages.clear();
  }

  /** Gives up the own ballot, so that the next round finds another leader or a new claim. */
  resign(): void {
    this.#ballot = undefined;
    this.#claimed = undefined;
    this.#hasLiveLeader = false;
  }

  /** The ballot of the current leader; never decreases. */
  get leader(): Ballot | undefined {
    return this.#leader;
  }

  /** The peers that responded in the last round, or were excused from it. */
  get respondingPeers(): ReadonlySet<ReplicaId> {
    return this.#respondingPeers;
  }

  /** Whether a majority, including this replica, responded in the last round. */
  get isQuorumConnected(): boolean {
    return this.#isQuorumConnected;
  }

  /** Whether the current leader responded in the last round. For a leader: whether it still leads. */
  get hasLiveLeader(): boolean {
    return this.#hasLiveLeader;
  }

  /** Whether there is a live leader, or a new one has sent a Prepare in this round. */
  get isLed(): boolean {
    return this.#hasLiveLeader || this.#prepares.size > 0;
  }

  /** Heartbeats that arrived after their round: the election timeout is too short or a machine is overloaded. */
  get lateHeartbeats(): number {
    return this.#lateHeartbeats;
  }

  get round(): number {
    return this.#round;
  }

  /** The peers that owe no heartbeat in this round. */
  get excused(): ReadonlySet<ReplicaId> {
    return this.#excused;
  }

  excuse(peer: ReplicaId): void {
    this.#excused.add(peer);
  }

  /** Whether a peer has responded to this round or a later one, however late. */
  hasAnswered(peer: ReplicaId, round: number): boolean {
    return (this.#answeredRounds.get(peer) ?? -1) >= round;
  }

  hasHeartbeatOf(peer: ReplicaId): boolean {
    return this.#heartbeats.has(peer);
  }

  replyTo({ round }: HeartbeatRequest): Heartbeat {
    return {
      kind: 'heartbeat',
      round,
      ballot: this.#ballot,
      candidate: this.#isQuorumConnected && this.#isEligible,
      led: this.isLed,
    };
  }

  /** A heartbeat of the previous round counts until a newer one arrives: its sender is slow, not gone. */
  onHeartbeat(from: ReplicaId, heartbeat: Heartbeat): void {
    this.#answeredRounds.set(from, heartbeat.round);
    const lateRounds = this.#round - heartbeat.round;
    if (lateRounds > 0) this.#lateHeartbeats += 1;
    if (lateRounds === 0 || (lateRounds === 1 && !this.#heartbeats.has(from))) {
      this.#heartbeats.set(from, heartbeat);
    }
  }

  /** The sender leads with this ballot, regardless of its heartbeat in this round. */
  onPrepareReceived(from: ReplicaId, ballot: Ballot): void {
    this.#prepares.set(from, ballot);
  }

  /** A replication message of the current leader replaces its heartbeat if that does not arrive in this round. */
  onLeaderMessage(from: ReplicaId, ballot: Ballot): void {
    this.#leaderMessages.set(from, ballot);
  }

  /** A reply from a follower shows that it is reachable, with or without a heartbeat. */
  onFollowerReply(from: ReplicaId): void {
    this.#repliedFollowers.add(from);
  }

  /** A follower has refused this leader because of a higher promise. */
  onRefusal(from: ReplicaId, promised: Ballot): void {
    if (!this.#isOfEpoch(promised)) return;
    const heartbeat = this.#heartbeats.get(from);
    // A heartbeat from before the first refusal says nothing about the successor.
    if (heartbeat !== undefined && !this.#refusals.has(from))
      this.#heartbeats.set(from, { ...heartbeat, led: true });
    this.#refusals.set(from, promised);
  }

  /** The promise of the claimed ballot is on disk, so heartbeats may carry the ballot. */
  onClaimDurable(ballot: Ballot): void {
    this.#ballot = ballot;
  }

  /** Drops what a peer has sent in this round. It must respond again on its next connection. */
  onDisconnected(peer: ReplicaId): void {
    this.#heartbeats.delete(peer);
    this.#prepares.delete(peer);
    this.#leaderMessages.delete(peer);
    this.#repliedFollowers.delete(peer);
    this.#excused.delete(peer);
  }

  /** Whether a majority, including this replica, has responded in this round. */
  get hasMajorityResponded(): boolean {
    return this.#areMajority(this.#responding());
  }

  #areMajority(peers: Iterable<ReplicaId>): boolean {
    return includesMajority(this.#epoch, [this.#options.me, ...peers]);
  }

  #isOfEpoch(ballot: Ballot): boolean {
    return epochOfBallot(ballot) === this.#epoch.number;
  }

  #responding(): Set<ReplicaId> {
    const responding = new Set(this.#repliedFollowers);
    for (const peer of this.#heartbeats.keys()) responding.add(peer);
    return responding;
  }

  /** Ends a round and starts the next. Returns the claimed ballot if this replica starts to lead. */
  endRound(status: LocalStatus): Ballot | undefined {
    this.#leader = higher(this.#leader, status.promised);
    const responding = this.#responding();
    for (const peer of this.#excused) responding.add(peer);
    this.#respondingPeers = responding;
    this.#isQuorumConnected = this.#areMajority(this.#respondingPeers);
    this.#isEligible = status.eligible;
    const mayClaim = this.#evaluateRound(status) && this.hasMajorityResponded;
    // A refused leader must not defer: the leader that its peers hear is itself, and the follower that refused it may be deferring too.
    const isClaiming = mayClaim && (this.#hasLiveLeader || status.mustDefer?.(responding) !== true);
    const claim = isClaiming ? this.claim(status) : undefined;
    this.#heartbeats.clear();
    this.#prepares.clear();
    this.#leaderMessages.clear();
    this.#repliedFollowers.clear();
    this.#excused.clear();
    this.#round += 1;
    return claim;
  }

  /** Returns whether a new leader is needed, and this replica can be it. */
  #evaluateRound(status: LocalStatus): boolean {
    const highest = this.#highestCandidate();
    const isAbove = compareBallots(highest, this.#leader) > 0;
    if (isAbove) this.#follow(highest);
    this.#hasLiveLeader = this.#leader !== undefined && compareBallots(highest, this.#leader) === 0;
    if (this.#hasLiveLeader) this.#isInGracePeriod = false;
    if (!this.#isQuorumConnected || !status.eligible) return false;
    if (this.#hasLiveLeader) return this.#isSuccessorGone();
    if (this.#awaitsFirstClaim) {
      this.#awaitsFirstClaim = false;
      return false;
    }
    if (this.#mayBeLate(status)) {
      this.#isInGracePeriod = true;
      return false;
    }
    return true;
  }

  /** The highest ballot among the replicas that could lead, including the own claim before its promise is on disk. */
  #highestCandidate(): Ballot | undefined {
    let highest = this.#isQuorumConnected && this.#isEligible ? this.#claimed : undefined;
    for (const { ballot, candidate } of this.#heartbeats.values())
      if (candidate && ballot !== undefined && this.#isOfEpoch(ballot)) highest = higher(highest, ballot);
    for (const ballot of this.#prepares.values()) highest = higher(highest, ballot);
    // A heartbeat takes precedence: it may report that the leader can no longer lead.
    for (const [peer, ballot] of this.#leaderMessages)
      if (!this.#heartbeats.has(peer)) highest = higher(highest, ballot);
    return highest;
  }

  #follow(ballot: Ballot | undefined): void {
    this.#leader = ballot;
    this.#refusals.clear();
  }

  /**
   * Whether to wait one more round for a leader that missed one while its connection stands. A leader that reports that
   * it cannot lead gets no extra round.
   */
  #mayBeLate({ isConnected }: LocalStatus): boolean {
    const { me } = this.#options;
    const leader = this.#leader?.replica;
    if (leader === undefined || leader === me || this.#isInGracePeriod) return false;
    return !this.#heartbeats.has(leader) && isConnected(leader);
  }

  /**
   * Whether this leader was refused in favour of another leader that none of those followers can reach any more. While
   * one of them can, this replica must not claim: otherwise the two ends of a chain would depose each other forever.
   */
  #isSuccessorGone(): boolean {
    if (this.#refusals.size === 0 || this.#leader?.replica !== this.#options.me) return false;
    const heartbeats = [...this.#refusals.keys()].flatMap((peer) => this.#heartbeats.get(peer) ?? []);
    return heartbeats.length > 0 && heartbeats.every(({ led }) => !led);
  }

  /** Chooses a ballot above all others, and follows it. */
  claim({ promised }: Pick<LocalStatus, 'promised'>): Ballot {
    const above = [this.#leader, promised, this.#claimed, ...this.#refusals.values()].reduce<
      Ballot | undefined
    >((left, right) => higher(left, right), undefined);
    const round = 1 + Math.max(above?.round ?? 0, roundBeforeEpoch(this.#epoch.number));
    const claimed = { round, replica: this.#options.me };
    this.#claimed = claimed;
    this.#hasLiveLeader = true;
    this.#isInGracePeriod = false;
    this.#awaitsFirstClaim = false;
    this.#follow(claimed);
    return claimed;
  }
}
