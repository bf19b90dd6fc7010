/**
 * Contact does not show that a peer can stand in for another. If its link drops long packets, or is slower than the writes, it answers
 * every Hello and still cannot complete a write. A count of slots does not show that either: a stuck peer may lack a single one.
 *
 * A replica therefore remembers when it applied its slots, and measures how long a peer has lacked one. It relies on its own progress
 * alone, so a peer that claims too much cannot make the others look late.
 */
import type { Slot } from '../../replicated-log/ids.js';

/** A healthy peer looks late by a Hello interval and a round trip, which is below 2 s. */
const toleratedLagMs = 5000;
/** Beyond this, every second mark is dropped, so older marks lie further apart. */
const markLimit = 256;

interface Mark {
  readonly slot: Slot;
  /** By this time, the replica had applied the slot. */
  readonly atMs: number;
}

export class LagMeter {
  /** In ascending order of both fields. */
  #marks: Mark[] = [];

  /** Notes the progress of this replica. */
  record(applied: Slot | undefined, nowMs: number): void {
    if (applied === undefined || applied <= (this.#marks.at(-1)?.slot ?? -1)) return;
    if (this.#marks.length >= markLimit) this.#marks = this.#marks.filter((_, index) => index % 2 === 0);
    this.#marks.push({ slot: applied, atMs: nowMs });
  }

  /**
   * Returns a lower bound of the time for which a peer has been behind, or 0 if that is no more than usual.
   * @param startedMs when the first Hello since its start arrived; it could not catch up before
   */
  behindMs(applied: Slot | undefined, startedMs: number, nowMs: number): number {
    const missed = this.#marks.find(({ slot }) => slot > (applied ?? -1));
    if (missed === undefined) return 0;
    const lagMs = nowMs - Math.max(missed.atMs, startedMs);
    return lagMs > toleratedLagMs ? Math.round(lagMs) : 0;
  }
}
