import type { Slot } from '../../replicated-log/ids.js';
import { sameBytes } from '../../runtime/bytes.js';

/** State of one replica, as the monitor sees it. */
export interface ReplicaObservation {
  readonly name: string;
  /** Last slot applied; undefined before the first. */
  readonly applied: Slot | undefined;
  /** Digest of the state after `applied`. */
  readonly digest: () => string;
  /** The value decided in a slot; undefined if unknown or compacted. */
  readonly decidedValue: (slot: Slot) => Uint8Array | undefined;
}

export interface AgreementOptions {
  /** A restored cluster has no earlier slots. */
  readonly firstSlot: Slot;
  readonly reportViolation: (check: string, message: string) => void;
  /** Called for each value when a replica applies it. */
  readonly onApplied: (name: string, slot: Slot, value: Uint8Array) => void;
}

/**
 * Checks safety across replicas after every step: one value for each slot, equal states after equal slots, and an
 * applied slot that never decreases within a process.
 */
export class AgreementMonitor {
  readonly #options: AgreementOptions;
  readonly #values = new Map<Slot, Uint8Array>();
  readonly #digests = new Map<Slot, string>();
  /** Last applied slot by process. */
  readonly #applied = new Map<string, Slot>();

  constructor(options: AgreementOptions) {
    this.#options = options;
  }

  /** Number of slots applied by any replica. */
  get slots(): number {
    return this.#values.size;
  }

  /** @param process name of the process; a restart begins a new one */
  check(process: string, replica: ReplicaObservation): void {
    const { applied } = replica;
    const previous = this.#applied.get(process);
    if (applied === previous) return;
    if (applied === undefined || (previous !== undefined && applied < previous)) {
      this.#options.reportViolation(
        'the applied slot never decreases',
        `${process} went back from applied slot ${previous ?? 'none'} to ${applied ?? 'none'}`,
      );
      return;
    }
    this.#applied.set(process, applied);
    const firstSlot = Math.max(this.#options.firstSlot, (previous ?? -1) + 1);
    for (let slot = firstSlot; slot <= applied; slot += 1) this.#compareValue(replica, slot);
    this.#compareDigest(replica, applied);
  }

  #compareValue(replica: ReplicaObservation, slot: Slot): void {
    const value = replica.decidedValue(slot);
    // Compacted, as after a snapshot install. The digests still cover it.
    if (value === undefined) return;
    const known = this.#values.get(slot);
    if (known === undefined) this.#values.set(slot, value);
    else if (!sameBytes(known, value)) {
      this.#options.reportViolation(
        'a slot has one value',
        `slot ${slot} has two values; ${replica.name} has the second`,
      );
    }
    this.#options.onApplied(replica.name, slot, value);
  }

  #compareDigest({ name, digest }: ReplicaObservation, applied: Slot): void {
    const known = this.#digests.get(applied);
    if (known === undefined) this.#digests.set(applied, digest());
    else if (known !== digest()) {
      this.#options.reportViolation(
        'equal slots have equal states',
        `after slot ${applied} the state of ${name} differs from that of another replica`,
      );
    }
  }
}
