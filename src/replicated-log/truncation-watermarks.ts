import { Listeners } from '../runtime/events.js';
import type { Incarnation, ReplicaId, Slot } from './ids.js';

/** The slots that one replica no longer needs. `through` is undefined before its first report. */
export interface TruncationWatermark {
  readonly replica: ReplicaId;
  readonly incarnation: Incarnation;
  readonly through: Slot | undefined;
}

/**
 * The last reported watermark of each member (R10). All replicas may drop the slots below the lowest watermark; a member
 * that has not reported keeps every slot. This is the Done/Min rule of the MIT Paxos lab.
 */
export class TruncationWatermarks {
  readonly #entries = new Map<ReplicaId, TruncationWatermark>();
  #list: readonly TruncationWatermark[] = [];
  readonly #listeners = new Listeners<[]>();

  /** Slots below this one may have been dropped, so a member that needs them later fetches a snapshot. */
  #releasedBelow: Slot = 0;

  constructor(private members: readonly ReplicaId[]) {}

  /** @param members learners included: one that has installed a snapshot needs the slots after it */
  setMembers(members: readonly ReplicaId[]): void {
    this.#releasedBelow = this.min();
    this.members = members;
    for (const replica of this.#entries.keys()) if (!members.includes(replica)) this.#entries.delete(replica);
    this.#onChange();
  }

  /** Stores a watermark if it is higher than the known one. Returns whether it was stored. */
  merge(entry: TruncationWatermark): boolean {
    if (!this.members.includes(entry.replica)) return false;
    const known = this.#entries.get(entry.replica);
    if (known !== undefined && (known.through ?? -1) >= (entry.through ?? -1)) return false;
    this.#entries.set(entry.replica, entry);
    this.#onChange();
    return true;
  }

  #onChange(): void {
    this.#list = [...this.#entries.values()];
    this.#listeners.emit();
  }

  /** Calls `listener` after each stored watermark. */
  onAdvance(listener: () => void): void {
    this.#listeners.add(listener);
  }

  throughOf(replica: ReplicaId): Slot | undefined {
    return this.#entries.get(replica)?.through;
  }

  /** Returns the same array until a watermark changes. */
  entries(): readonly TruncationWatermark[] {
    return this.#list;
  }

  /** The lowest slot that some member may still need. Never decreases, also if a member joins that is behind the others. */
  min(): Slot {
    const needed = Math.min(...this.members.map((replica) => (this.throughOf(replica) ?? -1) + 1));
    return Math.max(this.#releasedBelow, needed);
  }
}
