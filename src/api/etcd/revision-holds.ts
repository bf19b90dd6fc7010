import type { Clock } from '../../runtime/clock.js';

/** Tracks the large revisions that watchers are reading. A hold expires unless a further page is read. */
export class RevisionHolds {
  /** By revision, in the order in which they expire. */
  readonly #untilMs = new Map<number, number>();
  #polledUntilMs = -Infinity;

  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly durationMs: number,
  ) {}

  get firstRevision(): number {
    this.#expire();
    let first = Infinity;
    for (const revision of this.#untilMs.keys()) first = Math.min(first, revision);
    return first;
  }

  get nextExpiryMs(): number | undefined {
    return this.#untilMs.values().next().value;
  }

  /** Whether a hold is for a watch over several groups, which the feed does not know between two of its requests. */
  get isAnyPolled(): boolean {
    return this.clock.now() < this.#polledUntilMs;
  }

  renew(revision: number): void {
    this.#expire();
    this.#untilMs.delete(revision);
    this.#untilMs.set(revision, this.clock.now() + this.durationMs);
  }

  renewPolled(revision: number): void {
    this.#polledUntilMs = this.clock.now() + this.durationMs;
    this.renew(revision);
  }

  #expire(): void {
    for (const [revision, untilMs] of this.#untilMs) {
      if (untilMs > this.clock.now()) return;
      this.#untilMs.delete(revision);
    }
  }
}
