import { FaultTally } from './fault-tally.js';
import type { CutMode } from './peer-calls.js';

/**
 * Partitions and deaf servers. Only arriving calls are affected, not running ones. Partitions do not separate clients from
 * servers.
 */
export class LinkFaults {
  mode: CutMode = 'fail-at-once';
  readonly #deaf = new Set<number>();
  #groupOf: ReadonlyMap<number, number> | undefined;

  constructor(private readonly tally = new FaultTally()) {}

  /** Connects servers within each of the disjoint `groups` only. A server without a group is isolated. */
  partition(groups: readonly (readonly number[])[]): void {
    const groupOf = new Map<number, number>();
    for (const [group, servers] of groups.entries()) {
      for (const server of servers) {
        if (groupOf.has(server)) throw new RangeError(`server ${server} is in two groups`);
        groupOf.set(server, group);
      }
    }
    this.#groupOf = groupOf;
    this.tally.set('cut', true);
  }

  heal(): void {
    this.#groupOf = undefined;
    this.tally.set('cut', false);
  }

  /** A deaf server receives no new calls, not even its own. Its calls to others still work. */
  setDeaf(server: number, deaf: boolean): void {
    if (deaf) this.#deaf.add(server);
    else this.#deaf.delete(server);
    this.tally.set('deafness', this.#deaf.size > 0);
  }

  /** Whether a new call reaches its destination. Partitions do not affect the link of a server to itself. */
  isOpen(source: number | 'client', destination: number): boolean {
    if (this.#deaf.has(destination)) return false;
    if (source === 'client' || source === destination || this.#groupOf === undefined) return true;
    const group = this.#groupOf.get(source);
    return group !== undefined && group === this.#groupOf.get(destination);
  }

  /** Returns how an arriving call fails, or undefined if its link is open. */
  meet(source: number | 'client', destination: number): CutMode | undefined {
    if (this.isOpen(source, destination)) return undefined;
    this.tally.hit(this.#deaf.has(destination) ? 'deafness' : 'cut');
    return this.mode;
  }
}
