import { eventually } from './wait-until.js';

export type FaultKind = 'loss' | 'delay' | 'loss of a method' | 'cut' | 'deafness';

/** Counts the messages that each kind of fault has hit. A scenario whose fault hits none has not tested that fault. */
export class FaultTally {
  readonly #active = new Set<FaultKind>();
  /** The kinds that were switched on since the last check. */
  readonly #switchedOn = new Set<FaultKind>();
  readonly #hits = new Map<FaultKind, number>();

  set(kind: FaultKind, isActive: boolean): void {
    if (isActive) {
      this.#active.add(kind);
      this.#switchedOn.add(kind);
    } else {
      this.#active.delete(kind);
    }
  }

  hit(kind: FaultKind): void {
    this.#hits.set(kind, (this.#hits.get(kind) ?? 0) + 1);
  }

  /** For a scenario that could otherwise go on before the message is sent. */
  untilHit(kind: FaultKind): Promise<void> {
    return eventually(`a fault hits a message: ${kind}`, () => this.#hits.has(kind));
  }

  /**
   * Returns the hits since the last check, as text.
   * @throws Error if a fault has none, although it was switched on meanwhile or is still active
   */
  check(): string {
    const kinds = [...new Set([...this.#switchedOn, ...this.#active])];
    const missed = kinds.filter((kind) => !this.#hits.has(kind));
    const summary = kinds.map((kind) => `${kind} ${this.#hits.get(kind)}`).join(', ');
    this.#switchedOn.clear();
    this.#hits.clear();
    if (missed.length > 0) throw new Error(`a fault has hit no message: ${missed.join(', ')}`);
    return summary;
  }
}
