import type { ReplicaId } from '../../replicated-log/ids.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { Engine } from './engine.js';
import type { HandoverRequest } from '../membership/handshake.js';

const pollMs = 10;
const limitMs = 10_000;

/**
 * Moves the leadership to a chosen voter. The leader names it in its Hellos, and it claims a higher ballot as in any election, so
 * safety does not depend on this class.
 */
export class Handover {
  #request: HandoverRequest | undefined;

  constructor(
    private readonly me: ReplicaId,
    private readonly engine: Engine,
    private readonly clock: Clock,
  ) {}

  /** What this replica's Hellos carry. */
  get request(): HandoverRequest | undefined {
    return this.#request;
  }

  /** To be called at the leader. Returns whether the successor leads in the end. */
  async moveTo(successor: ReplicaId, signal: CancelSignal): Promise<boolean> {
    const { engine, clock } = this;
    const request = { successor, round: engine.leader?.ballot?.round ?? 0 };
    const isDone = (): boolean => engine.leader?.replica === successor && engine.isReady;
    const endMs = clock.now() + limitMs;
    this.#request = request;
    while (!isDone() && !signal.aborted && clock.now() < endMs) await clock.sleep(pollMs);
    if (this.#request === request) this.#request = undefined;
    return isDone();
  }

  /** A request counts only in the round in which it was made, so a late Hello deposes no later leader. */
  onHello(peer: ReplicaId, request: HandoverRequest | undefined): void {
    if (request?.successor !== this.me) return;
    const { leader } = this.engine;
    if (leader?.replica === peer && leader.ballot?.round === request.round) this.engine.takeOver?.();
  }
}
