import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import { majorityOfVoters, type Epochs } from '../../replicated-log/membership.js';
import type { Checkpoint } from '../membership/handshake.js';

/** Checkpoints kept for each replica: the others may be slower or faster. */
const keptCheckpoints = 64;

export type CheckpointMismatch =
  /** A majority shares another digest: the state of this replica is wrong. */
  | { readonly kind: 'diverged'; readonly slot: Slot }
  /** All voters have reported their digests, and no majority shares one. */
  | { readonly kind: 'no-majority'; readonly slot: Slot };

/** Numbers of checkpoints since the start whose digest a majority shares with this replica, or does not. */
export type DigestChecks = Readonly<Record<'agreed' | 'mismatch', number>>;

export interface DivergenceDetectorOptions {
  readonly me: ReplicaId;
  /** Learners are compared, but only voters decide which state is right. */
  readonly epochs: Pick<Epochs, 'current'>;
  /** Called at most once for `diverged`, and once for each checkpoint with `no-majority`. */
  readonly onMismatch: (mismatch: CheckpointMismatch) => void;
}

const toHex = (digest: Uint8Array): string => Buffer.from(digest).toString('hex');

/**
 * Compares this replica's checkpoints with those of its peers (R13). The caller stops a replica that differs from a
 * majority. Without a majority it is unknown which state is wrong, so all replicas go on.
 */
export class DivergenceDetector {
  readonly checks = { agreed: 0, mismatch: 0 };
  readonly #options: DivergenceDetectorOptions;
  /** Digests in hexadecimal, by replica and slot. */
  readonly #reports = new Map<ReplicaId, Map<Slot, string>>();
  #disputed: Slot | undefined;
  #hasDiverged = false;
  /** The last checkpoint reported as `no-majority`; earlier ones are not reported any more. */
  #reportedThrough = -1;
  #latest: Checkpoint | undefined;
  #agreed: Checkpoint | undefined;

  constructor(options: DivergenceDetectorOptions) {
    this.#options = options;
  }

  /** This replica's latest checkpoint. */
  get latest(): Checkpoint | undefined {
    return this.#latest;
  }

  /** The latest checkpoint whose digest is shared by a majority that includes this replica. */
  get agreed(): Checkpoint | undefined {
    return this.#agreed;
  }

  /**
   * The latest checkpoint for which a majority has reported digests but no majority shares one; undefined if a later
   * checkpoint is agreed.
   */
  get disputed(): Slot | undefined {
    return (this.#disputed ?? -1) > (this.#agreed?.slot ?? -1) ? this.#disputed : undefined;
  }

  /** Whether a majority shares another digest than this replica. */
  get hasDiverged(): boolean {
    return this.#hasDiverged;
  }

  recordOwn(checkpoint: Checkpoint): void {
    this.#latest = checkpoint;
    this.#record(this.#options.me, checkpoint);
  }

  recordPeer(peer: ReplicaId, checkpoint: Checkpoint): void {
    this.#record(peer, checkpoint);
  }

  #record(replica: ReplicaId, checkpoint: Checkpoint): void {
    const reports = this.#reports.get(replica) ?? new Map<Slot, string>();
    this.#reports.set(replica, reports.set(checkpoint.slot, toHex(checkpoint.digest)));
    for (const slot of reports.keys()) {
      if (reports.size <= keptCheckpoints) break;
      reports.delete(slot);
    }
    this.#compare(checkpoint.slot);
  }

  #compare(slot: Slot): void {
    const { me, epochs } = this.#options;
    const { voters } = epochs.current;
    const majority = majorityOfVoters(epochs.current);
    const digests = voters.flatMap((id) => this.#reports.get(id)?.get(slot) ?? []);
    const own = this.#reports.get(me)?.get(slot);
    if (own === undefined) return;
    const shared = digests.find((digest) => digests.filter((other) => other === digest).length >= majority);
    if (shared === own) {
      if (this.#disputed === slot) this.#disputed = undefined;
      if (slot > (this.#agreed?.slot ?? -1)) {
        this.#agreed = { slot, digest: Buffer.from(own, 'hex') };
        this.checks.agreed += 1;
      }
    } else if (shared !== undefined) {
      this.#reportMismatch({ kind: 'diverged', slot });
    } else if (digests.length >= majority) {
      this.#disputed = Math.max(this.#disputed ?? slot, slot);
      if (digests.length === voters.length) this.#reportMismatch({ kind: 'no-majority', slot });
    }
  }

  #reportMismatch(mismatch: CheckpointMismatch): void {
    if (this.#hasDiverged) return;
    if (mismatch.kind === 'diverged') this.#hasDiverged = true;
    else if (mismatch.slot <= this.#reportedThrough) return;
    else this.#reportedThrough = mismatch.slot;
    this.checks.mismatch += 1;
    this.#options.onMismatch(mismatch);
  }
}
