import { compareBallots } from '../../replicated-log/ballot.js';
import type { ReplicaId } from '../../replicated-log/ids.js';
import type { Clock } from '../../runtime/clock.js';
import { patienceLimitMs } from '../../runtime/patience.js';
import type { Accepted, Outgoing } from './messages.js';
import type { Phase } from './phase.js';

const acceptedIn = (outgoing: Outgoing): Accepted | undefined =>
  outgoing.kind === 'send' && outgoing.message.kind === 'accepted' ? outgoing.message : undefined;

/**
 * A leader cannot distinguish a slow sync of a follower from a lost Accepted. After two rounds it sends a new Prepare, and the follower cannot
 * serve until its disk has caught up. While an Accepted waits for the disk, the follower therefore repeats its previous one in each
 * round, which restarts the leader's timeout. The repeated message is already durable (R2). Repetition ends when the disk appears to
 * hang, so that entries do not pile up in memory.
 */
export class PendingVotes {
  #count = 0;
  /** When the disk last completed a vote, or got one while it had none. */
  #progressMs = 0;
  #lastSent: Accepted | undefined;

  constructor(private readonly clock: Pick<Clock, 'now'>) {}

  /** Records a message that waits for a sync. */
  onHeld(outgoing: Outgoing): void {
    if (acceptedIn(outgoing) === undefined) return;
    if (this.#count === 0) this.#progressMs = this.clock.now();
    this.#count += 1;
  }

  /** Records that the sync of such a message has completed. */
  onReleased(outgoing: Outgoing): void {
    const accepted = acceptedIn(outgoing);
    if (accepted === undefined) return;
    this.#count -= 1;
    this.#lastSent = accepted;
    if (this.#count > 0) this.#progressMs = this.clock.now();
  }

  /** The message to repeat when `peer` requests a heartbeat, if any. */
  repetitionFor(peer: ReplicaId, phase: Phase): Accepted | undefined {
    if (this.#count === 0 || phase.kind !== 'following' || phase.ballot.replica !== peer) return undefined;
    if (this.clock.now() - this.#progressMs > patienceLimitMs) return undefined;
    return compareBallots(this.#lastSent?.ballot, phase.ballot) === 0 ? this.#lastSent : undefined;
  }
}
