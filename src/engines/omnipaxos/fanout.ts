/**
 * Sending a round to a follower costs two messages and a sync, but a majority suffices to decide it. The leader therefore sends new
 * entries at once only to the followers that wait for them, and to as many others as a majority needs. The rest receive them, with
 * their decision, in their next message, or after `holdMs`.
 *
 * Only the time at which a message leaves is chosen here, so agreement does not depend on it. A slow or failed member of the chosen
 * majority delays a round by `holdMs`, and the next rounds then go to all followers.
 */
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { includesMajority } from '../../replicated-log/membership.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { OmnipaxosCore } from './core.js';
import { votersThrough } from './leader.js';

/** Waiting for the next heartbeat instead would let a follower apply a single write up to 100 ms late. */
const holdMs = 5;
/** A deadline that is closer than this counts as reached. */
const timerResolutionMs = 1;
const backoffLimitRounds = 256;

/** What a follower must have been sent by a certain time. */
interface Backlog {
  readonly dueMs: number;
  readonly acceptedEnd: Slot;
  readonly decidedEnd: Slot;
}

export interface FanoutOptions {
  readonly me: ReplicaId;
  readonly core: Pick<OmnipaxosCore, 'phase' | 'log' | 'epoch'>;
  readonly clock: Clock;
  /** Sends a follower everything that it lacks. */
  readonly sendAll: (follower: ReplicaId) => void;
}

export class Fanout {
  readonly #options: FanoutOptions;
  readonly #backlogs = new Map<ReplicaId, Backlog | undefined>();
  #timer: Timer | undefined;
  /** The voters that made the last decision. */
  #fastest: readonly ReplicaId[] = [];
  /** The majority that is expected to make the next decision, if the round was sent only to them. */
  #chosen: readonly ReplicaId[] | undefined;
  #chosenAtMs = 0;
  /** Grows fourfold when a chosen majority was too slow, and is halved when it made the decision. */
  #backoffRounds = 0;
  #roundsToAll = 0;

  constructor(options: FanoutOptions) {
    this.#options = options;
  }

  /** Chooses the members that get the next round at once; undefined for all. @param waiting the origins of its batches */
  choose(waiting: readonly ReplicaId[]): readonly ReplicaId[] | undefined {
    const { me, core, clock } = this.#options;
    const { phase, log, epoch } = core;
    // While an earlier round is undecided, one of its recipients may be slow.
    if (phase.kind !== 'leading' || log.decidedEnd < log.acceptedEnd) return undefined;
    if (this.#roundsToAll > 0) {
      this.#roundsToAll -= 1;
      return undefined;
    }
    const chosen = [me];
    const add = (id: ReplicaId): void => {
      if (!chosen.includes(id) && phase.followers.get(id)?.kind === 'synced') chosen.push(id);
    };
    for (const id of waiting) add(id);
    for (const id of this.#fastest) if (!includesMajority(epoch, chosen)) add(id);
    this.#chosen = includesMajority(epoch, chosen) ? chosen : undefined;
    this.#chosenAtMs = clock.now();
    return this.#chosen;
  }

  onDecided(): void {
    const { phase, log, epoch } = this.#options.core;
    const chosen = this.#chosen;
    this.#chosen = undefined;
    if (phase.kind !== 'leading') return;
    this.#fastest = votersThrough(epoch, phase, log.decidedEnd);
    this.watchBacklogs();
    if (chosen === undefined) return;
    if (this.#fastest.every((id) => chosen.includes(id))) this.#backoffRounds >>= 1;
    else if (this.#options.clock.now() - this.#chosenAtMs > holdMs - timerResolutionMs) {
      this.#backoffRounds = Math.min(4 * (this.#backoffRounds + 1), backoffLimitRounds);
      this.#roundsToAll = this.#backoffRounds;
    }
  }

  /** Sets a deadline for each follower that has fallen behind. To be called after the leader has sent entries or decisions. */
  watchBacklogs(): void {
    const { core, clock } = this.#options;
    const { phase } = core;
    if (phase.kind !== 'leading') return;
    const { acceptedEnd, decidedEnd } = core.log;
    phase.followers.forEach((follower, id) => {
      if (follower.kind !== 'synced') return;
      const { sentEnd, sentDecidedEnd } = follower;
      const backlog = this.#backlogs.get(id);
      if (backlog && (sentEnd < backlog.acceptedEnd || sentDecidedEnd < backlog.decidedEnd)) return;
      const isBehind = sentEnd < acceptedEnd || sentDecidedEnd < decidedEnd;
      this.#backlogs.set(id, isBehind ? { dueMs: clock.now() + holdMs, acceptedEnd, decidedEnd } : undefined);
      if (isBehind) this.#timer ??= clock.timer(holdMs, this.#sendOverdue);
    });
  }

  close(): void {
    this.#timer?.cancel();
  }

  readonly #sendOverdue = (): void => {
    const { clock, sendAll } = this.#options;
    const nowMs = clock.now();
    let nextMs = Infinity;
    for (const [id, backlog] of this.#backlogs) {
      if (backlog !== undefined && backlog.dueMs >= nowMs + timerResolutionMs)
        nextMs = Math.min(nextMs, backlog.dueMs);
      else {
        this.#backlogs.delete(id);
        if (backlog !== undefined) sendAll(id);
      }
    }
    this.#timer = nextMs === Infinity ? undefined : clock.timer(nextMs - nowMs, this.#sendOverdue);
  };
}
