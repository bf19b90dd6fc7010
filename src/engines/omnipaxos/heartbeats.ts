/**
 * Decides which peers a replica asks for a heartbeat. If every replica asked every other one, three replicas would send twelve messages in
 * each round, and each of them wakes an idle process. Where the leader and one follower are a majority, four suffice:
 *
 * - A follower asks only its leader, as long as that responds. It needs the other follower only to claim a ballot.
 * - Its request reports the last message that it has received. The leader does not ask a follower whose report is up to date.
 *
 * A follower always asks its leader, so it notices a failure as soon as it would otherwise. A peer is excused for one round at a time.
 */
import type { ReplicaId } from '../../replicated-log/ids.js';
import { includesMajority, type Epoch } from '../../replicated-log/membership.js';
import type { Election } from './election.js';
import type { HeartbeatRequest } from './messages.js';
import type { Phase } from './phase.js';
import type { Step } from './step.js';

export class Heartbeats {
  /** The followers whose report in this round was up to date. */
  readonly #reported = new Set<ReplicaId>();

  constructor(
    private readonly me: ReplicaId,
    private readonly core: { readonly phase: Phase; readonly epoch: Epoch },
    private readonly election: Election,
    private readonly step: Step,
  ) {}

  respond(from: ReplicaId, request: HeartbeatRequest): void {
    this.step.send(from, this.election.replyTo(request));
    const sent = this.#lastSentTo(from);
    if (sent && sent.sync === request.sent?.sync && sent.counter === request.sent.counter)
      this.#reported.add(from);
  }

  /** @param hasLeaderResponded whether the leader of this follower sent a heartbeat in the round before */
  startRound(peers: Iterable<ReplicaId>, hasLeaderResponded: boolean): void {
    const { phase } = this.core;
    const isLed = phase.kind === 'following' && hasLeaderResponded && this.election.hasLiveLeader;
    for (const peer of peers) {
      if (isLed && peer === phase.ballot.replica)
        this.ask(peer, { sync: phase.sync, counter: phase.counter });
      else if ((isLed || this.#isUpToDate(peer)) && this.#mayExcuse(peer)) this.election.excuse(peer);
      else this.ask(peer);
    }
    this.#reported.clear();
  }

  ask(peer: ReplicaId, sent = this.#lastSentTo(peer)): void {
    this.step.send(peer, { kind: 'heartbeat-request', round: this.election.round, sent });
  }

  #mayExcuse(peer: ReplicaId): boolean {
    return this.election.respondingPeers.has(peer) && includesMajority(this.core.epoch, [this.me, peer]);
  }

  /** A follower that owes a vote is asked, so that it can show that it only waits for its disk. */
  #isUpToDate(peer: ReplicaId): boolean {
    const { phase } = this.core;
    if (phase.kind !== 'leading' || !this.#reported.has(peer)) return false;
    const follower = phase.followers.get(peer);
    return follower?.kind === 'synced' && phase.acceptedEnds.get(peer) === follower.sentEnd;
  }

  #lastSentTo(peer: ReplicaId): HeartbeatRequest['sent'] {
    const { phase } = this.core;
    const follower = phase.kind === 'leading' ? phase.followers.get(peer) : undefined;
    return follower?.kind === 'synced' ? { sync: follower.sync, counter: follower.counter } : undefined;
  }
}
