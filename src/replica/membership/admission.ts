import { majorityOf, type Incarnation, type ReplicaId } from '../../replicated-log/ids.js';
import type { PeerRegistry } from '../../replicated-log/peer-registry.js';
import type { VoteGuard } from '../../replicated-log/vote-guard.js';
import { CallError } from '../../rpc/call-error.js';
import { StorageDamage } from '../../storage/errors.js';
import type { Hello, ReportedPeer } from './handshake.js';

/** The peers have recorded another incarnation for this replica's id: its data directory or memory was lost (R11). */
export class UnknownIncarnation extends Error {
  readonly code = 'SYNOD_UNKNOWN_INCARNATION';

  constructor(me: ReplicaId, own: Incarnation, peer: ReplicaId, recorded: string) {
    super(
      `replica ${peer} has recorded a different incarnation of replica ${me} (${recorded}); this one is ${own}. The promises of ` +
        'the recorded incarnation are lost, so this replica must never vote under its id. To replace a member of `synod etcd`, run ' +
        '`etcdctl member remove` and `etcdctl member add`, and start it empty with the printed settings. Otherwise start a new one with ' +
        `\`synod serve --join\` and an empty data directory, then run \`synod member replace ${me}\``,
    );
    this.name = 'UnknownIncarnation';
  }
}

/** The other members have settled a change that removed this replica. It never takes part again (R18). */
export class RemovedFromCluster extends Error {
  readonly code = 'SYNOD_REMOVED';

  /** @param reason for instance `replica 3 was removed from the cluster in epoch 1` */
  constructor(reason: string) {
    super(
      `${reason}. Its data directory can be deleted; to rejoin, run \`synod serve --join\` with an empty data directory, ` +
        'or `synod etcd` after `etcdctl member add`',
    );
    this.name = 'RemovedFromCluster';
  }
}

/** A majority of the peers belongs to another cluster or uses another engine, so this replica cannot take part. */
export class ForeignCluster extends Error {
  readonly code = 'SYNOD_FOREIGN_CLUSTER';

  constructor(me: ReplicaId, refusals: ReadonlyMap<ReplicaId, string>) {
    const [reason] = refusals.values();
    super(
      `replicas ${[...refusals.keys()].join(' and ')} rejected replica ${me}: ${reason}. ` +
        'If they have lost their data, stop them instead. To join their cluster, start with an empty data directory and --join, or with --initial-cluster-state existing for `synod etcd`',
    );
    this.name = 'ForeignCluster';
  }
}

/** The peer that kept this replica from voting has changed its record. A restart compares the logs again. */
export class ObjectionWithdrawn extends Error {
  constructor(me: ReplicaId, peer: ReplicaId) {
    super(`replica ${peer} no longer reports a later log of replica ${me}: restarting`);
    this.name = 'ObjectionWithdrawn';
  }
}

/** One peer suffices if it answers so many Hellos in a row with the removal: the other known ones may have been removed too. */
const removalReports = 10;

export interface VotingAdmissionOptions {
  readonly registry: PeerRegistry;
  readonly voteGuard: VoteGuard;
  /** Whether no other incarnation can have the id: a majority of the peers, or the log, has recorded this one. */
  readonly isConfirmed: boolean;
  /** The last log sequence number at recovery; 0 for a new log or none. */
  readonly recoveredLsn: number;
  /** Whether a caller waits for the removal of this replica. The report of one peer then suffices. */
  readonly expectsRemoval?: () => boolean;
  /** Whether no directory has taken the id of a peer yet. Any process may run at its address, so its refusals prove nothing (R27). */
  readonly isReserved?: (peer: ReplicaId) => boolean;
  /** A restored founder waits until the members of other clusters have left the addresses of its peers (R27). */
  readonly isRestored?: boolean;
  /** Persists that a majority of the peers has recorded this incarnation. Voting starts after that. */
  readonly recordConfirmation: () => Promise<void>;
  /**
   * Called once if a peer has seen votes that are missing here, but no majority of the peers has. This replica must send and store
   * nothing more, because its log would soon look complete again.
   */
  readonly onSuspended: (error: Error) => void;
  /** Called if votes were lost, so that this replica must stop. */
  readonly onFailure: (error: unknown) => void;
}

/**
 * Decides when this replica may vote (R6, R11). After a start it waits until one Hello to each peer has succeeded or
 * failed. A new incarnation also needs to be recorded by a majority of the *other* members, which therefore excludes every other
 * incarnation. A peer that recorded a later log position than the current one proves that acknowledged state was lost, unless the
 * peer is wrong: the replica is then silent, and asks again. It stops for good when a majority of its peers objects.
 */
export class VotingAdmission {
  readonly #options: VotingAdmissionOptions;
  readonly #answered = new Set<ReplicaId>();
  readonly #confirmed = new Set<ReplicaId>();
  /** Peers of another cluster, and the reasons of their refusals. */
  readonly #foreign = new Map<ReplicaId, string>();
  /** Peers that have applied the removal of this replica, and how often they have reported it. */
  readonly #removedBy = new Map<ReplicaId, number>();
  /** Peers that have recorded another incarnation or a later log. */
  readonly #objections = new Map<ReplicaId, Error>();
  #isAdmitted = false;
  #isSuspended = false;
  #hasFailed = false;

  constructor(options: VotingAdmissionOptions) {
    this.#options = options;
  }

  /** Admits a replica without peers at once. */
  start(): void {
    this.#admitWhenReady();
  }

  /** Why this replica may not vote yet; empty if it may. */
  get unavailableReason(): string {
    const { registry, voteGuard } = this.#options;
    const [objection] = this.#objections.values();
    if (this.#isSuspended && objection !== undefined) return `not participating: ${objection.message}`;
    if (voteGuard.canVote) return '';
    if (objection !== undefined) return `not voting: ${objection.message}`;
    if (this.#confirmed.size >= this.#needed) {
      const step = this.#hasAskedAll
        ? 'waiting for its disk'
        : `contacting replica ${this.#unasked.join(', ')}`;
      return `not voting yet: ${step}`;
    }
    const missing = registry.peers.filter((peer) => !this.#confirmed.has(peer));
    return (
      `not voting yet: ${this.#confirmed.size} of the ${this.#needed} required replicas have recorded it; ` +
      `waiting for replica ${missing.join(', ')}`
    );
  }

  /** Whether the cluster is new, as far as the peers that respond know, and too few of them have started to record this replica. */
  get awaitsFounders(): boolean {
    if (this.#hasFailed || this.#objections.size > 0) return false;
    return this.#hasAskedAll && this.#confirmed.size < this.#needed;
  }

  /** @param hasJoined whether this replica is no founder: a peer may not have applied its registration yet */
  onHelloOutcome(peer: ReplicaId, outcome: Hello | Error, hasJoined: boolean): void {
    if (!(outcome instanceof Error)) this.onReport(peer, outcome.reportedPeers);
    else if (outcome instanceof CallError && this.#options.isReserved?.(peer) !== true) {
      const { reason, message } = outcome;
      if (reason === 'CHANGED_INCARNATION') this.onRefused(peer, message);
      if (reason === 'PEER_REFUSED' && !hasJoined) this.onForeign(peer, message);
      if (reason === 'MEMBER_REMOVED') this.onRemoved(peer, message);
    }
    this.onHelloCompleted(peer);
  }

  /** Called when a Hello to a peer has succeeded or failed. */
  onHelloCompleted(peer: ReplicaId): void {
    this.#answered.add(peer);
    this.#admitWhenReady();
  }

  /** Called when a peer has refused this replica because it was removed. */
  onRemoved(peer: ReplicaId, reason: string): void {
    if (this.#hasFailed) return;
    const reports = (this.#removedBy.get(peer) ?? 0) + 1;
    this.#removedBy.set(peer, reports);
    const { registry, expectsRemoval } = this.#options;
    const isConfirmed =
      this.#removedBy.size >= majorityOf(registry.peers.length) || reports >= removalReports;
    if (isConfirmed || expectsRemoval?.() === true) this.#fail(new RemovedFromCluster(reason));
  }

  /** Called when a peer has refused this replica as one of another cluster. */
  onForeign(peer: ReplicaId, reason: string): void {
    const { registry } = this.#options;
    if (this.#confirmed.has(peer) || this.#hasFailed) return;
    if (this.#options.isRestored && reason.includes(' belongs to ')) return;
    // The cluster does not need a learner, so a stranger at its address must not stop a voter.
    if (!registry.epochs.current.voters.includes(peer)) return;
    this.#foreign.set(peer, reason);
    if (this.#foreign.size >= majorityOf(registry.peers.length)) {
      this.#fail(new ForeignCluster(registry.me, this.#foreign));
    }
  }

  /** Compares the record that a peer has of this replica with the local log. Also called after voting has started. */
  onReport(peer: ReplicaId, reportedPeers: readonly ReportedPeer[]): void {
    this.#removedBy.delete(peer);
    const own = reportedPeers.find(({ replica }) => replica === this.#options.registry.me);
    if (own === undefined) return;
    const objection = this.#objectionIn(peer, own);
    if (objection === undefined) this.#onConfirmed(peer);
    else this.#onObjection(peer, objection);
  }

  /** Called when a peer refused this incarnation. */
  onRefused(peer: ReplicaId, message: string): void {
    const { registry } = this.#options;
    this.#onObjection(peer, new UnknownIncarnation(registry.me, registry.incarnation, peer, message));
  }

  #objectionIn(peer: ReplicaId, own: ReportedPeer): Error | undefined {
    const { registry, recoveredLsn } = this.#options;
    if (own.incarnation !== registry.incarnation)
      return new UnknownIncarnation(registry.me, registry.incarnation, peer, own.incarnation);
    if (own.bootCounter > registry.bootCounter) return lostBoots(peer, own.bootCounter, registry.bootCounter);
    if (own.bootCounter === registry.bootCounter && own.durableLsn > registry.durableLsn)
      return lostLog(peer, own.durableLsn, registry.durableLsn);
    return own.earlierDurableLsn > recoveredLsn
      ? lostLog(peer, own.earlierDurableLsn, recoveredLsn)
      : undefined;
  }

  #onConfirmed(peer: ReplicaId): void {
    const { registry } = this.#options;
    this.#objections.delete(peer);
    if (this.#isSuspended && !this.#hasLostVotes) this.#fail(new ObjectionWithdrawn(registry.me, peer));
    if (this.#confirmed.has(peer)) return;
    this.#confirmed.add(peer);
    this.#admitWhenReady();
  }

  #onObjection(peer: ReplicaId, objection: Error): void {
    const { registry, onSuspended } = this.#options;
    if (this.#hasFailed) return;
    this.#confirmed.delete(peer);
    this.#objections.set(peer, objection);
    if (this.#objections.size >= majorityOf(registry.peers.length)) this.#fail(objection);
    else if (this.#hasLostVotes && !this.#isSuspended) {
      this.#isSuspended = true;
      onSuspended(objection);
    }
  }

  /** Whether some peer has seen a later log of this directory. */
  get #hasLostVotes(): boolean {
    return [...this.#objections.values()].some((objection) => objection instanceof StorageDamage);
  }

  get #needed(): number {
    const others = this.#options.registry.peers.length;
    return this.#options.isConfirmed || others === 0 ? 0 : majorityOf(others);
  }

  /** The peers to which no Hello has succeeded or failed yet. */
  get #unasked(): ReplicaId[] {
    const { members, me } = this.#options.registry;
    return members
      .filter(({ id, address }) => id !== me && address !== '' && !this.#answered.has(id))
      .map(({ id }) => id);
  }

  get #hasAskedAll(): boolean {
    return this.#unasked.length === 0;
  }

  get #isReady(): boolean {
    if (this.#isSuspended || this.#hasFailed) return false;
    return this.#hasAskedAll && this.#confirmed.size >= this.#needed;
  }

  #admitWhenReady(): void {
    const { voteGuard, recordConfirmation } = this.#options;
    if (this.#isAdmitted || !this.#isReady) return;
    this.#isAdmitted = true;
    recordConfirmation().then(
      () => {
        // An objection may have arrived during the write.
        if (this.#isReady) voteGuard.allowVoting();
        else this.#isAdmitted = false;
      },
      (error: unknown) => this.#options.onFailure(error),
    );
  }

  #fail(error: Error): void {
    this.#hasFailed = true;
    this.#options.onFailure(error);
  }
}

const lostText =
  'acknowledged state was lost (a lost write, a truncated log, or a directory restored from an old copy)';

const lostLog = (peer: ReplicaId, seenLsn: number, lsn: number): StorageDamage =>
  new StorageDamage(
    'log',
    `it ends at frame ${lsn}, but replica ${peer} has seen it reach frame ${seenLsn}: ${lostText}`,
  );

const lostBoots = (peer: ReplicaId, seen: number, starts: number): StorageDamage =>
  new StorageDamage(
    'log',
    `it records ${starts} starts, but replica ${peer} has seen start ${seen} of this directory: ${lostText}`,
  );
