import type { ReplicaId, Slot } from '../../replicated-log/ids.js';
import type { MemberStart } from '../core/recording.js';
import { nameOf } from './words.js';

/** Relates the ids of one cluster to hosts. A diagram names replicas after their hosts, on which new members replace old ones. */
export class Members {
  readonly #starts: MemberStart[] = [];

  /** Returns whether the host had another member before. */
  add(start: MemberStart): boolean {
    const before = this.at(start.host);
    this.#starts.push(start);
    return before !== undefined && before.id !== start.id;
  }

  at(host: string): MemberStart | undefined {
    return this.#starts.findLast((start) => start.host === host);
  }

  nameOf(id: ReplicaId): string {
    return nameOf(this.#starts.find((start) => start.id === id)?.host ?? `member ${id}`);
  }

  areMajority(slot: Slot, members: readonly MemberStart[]): boolean {
    return members[0]?.voters.decides(slot, new Set(members.map(({ id }) => id))) ?? false;
  }
}
