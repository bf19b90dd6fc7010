/**
 * A distant replica sees the log half a round trip late, and its proposal takes another half. Busy replicas decide its slot meanwhile,
 * however high its ballot is. It therefore submits its batch to one of them, which proposes it as it would its own.
 *
 * If no response arrives, the origin proposes the batch too. It can then be decided twice, and executes once (R9).
 */
import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import type { PaxosPeer } from './peer.js';

/** Submit, the Prepare and the Accept of the peer, and a margin. */
const responsesPerSubmission = 4;
/** A replica can lose its slots before any peer has responded to it. */
const firstPatienceMs = 150;

/** The attempts to have one batch proposed by a peer. */
export class Submission {
  /** The peers that are proposing the batch, or have decided it. */
  readonly #busyPeers = new Set<ReplicaId>();
  #hasLeft = false;

  constructor(
    private readonly peer: PaxosPeer,
    private readonly clock: Clock,
    private readonly value: Uint8Array,
  ) {}

  /** Whether a peer may have the batch, and so may get it decided in any open slot. */
  get hasLeft(): boolean {
    return this.#hasLeft;
  }

  /** The peer to ask next. Peers that respond earlier than this one may share the distant site, and later ones are farther away. */
  get target(): ReplicaId | undefined {
    const { majorityPeer } = this.peer.voterTimes;
    return majorityPeer === undefined || this.#busyPeers.has(majorityPeer) ? undefined : majorityPeer;
  }

  /** Resolves with the slot of the batch, or with undefined if the peer has failed or is late. */
  async sendTo(target: ReplicaId): Promise<Slot | undefined> {
    const { peer, clock, value } = this;
    this.#hasLeft = true;
    this.#busyPeers.add(target);
    const wait = new Cancellation();
    let decidedSlot: Slot | undefined;
    void peer.submitTo(target, value).then((slot) => {
      if (slot === undefined) this.#busyPeers.delete(target);
      decidedSlot = slot;
      wait.abort();
    });
    const responseMs = peer.transit.responseMs.value;
    await clock.sleep(responseMs === 0 ? firstPatienceMs : responsesPerSubmission * responseMs, wait);
    return decidedSlot;
  }
}
