/** Two servers applied different values in a slot, or a server skipped a slot. */
class Disagreement extends Error {}

/**
 * Compares the applied values of all servers at every apply, also across restarts. A restarted server applies its whole log
 * again.
 */
export class AppliedLogs {
  readonly #agreed: string[] = [];
  /** The next slot of each server since its last start. */
  readonly #ends = new Map<number, number>();

  /** Call when a server stops or starts. */
  reset(server: number): void {
    this.#ends.delete(server);
  }

  /** @throws Disagreement */
  apply(server: number, slot: number, value: string): void {
    const end = this.#ends.get(server) ?? 0;
    if (slot !== end) throw new Disagreement(`server ${server} applied slot ${slot} instead of slot ${end}`);
    if (slot === this.#agreed.length) this.#agreed.push(value);
    if (this.#agreed[slot] !== value) {
      throw new Disagreement(
        `server ${server} applied "${value}" at slot ${slot}, where "${this.#agreed[slot]}" was applied before`,
      );
    }
    this.#ends.set(server, slot + 1);
  }

  /** Number of servers that have applied a slot since their last start. */
  count(slot: number): number {
    return [...this.#ends.values()].filter((end) => end > slot).length;
  }

  has(server: number, slot: number): boolean {
    return (this.#ends.get(server) ?? 0) > slot;
  }

  /** All applied values, in slot order. */
  get values(): readonly string[] {
    return this.#agreed;
  }
}
