import type { Assignment } from '../../../gen/synod/shard/v1/state.js';
import { cancelledByOperator } from '../../state/shards/map-changes.js';

const waitsMs = { first: 60_000, longest: 3_600_000 } as const;

/** Times the retries of moves that were given up. Each attempt copies keys in vain if it fails, so the wait doubles. */
export class Retries {
  /** By the starts of the shards. An entry outlasts the problem, until the retry has had time to fail. */
  readonly #waits = new Map<
    string,
    { readonly waitMs: number; readonly dueMs: number | undefined; readonly atMs: number }
  >();

  /** Returns the shards whose wait is over. */
  due(shards: readonly Assignment[], nowMs: number): Assignment[] {
    const due: Assignment[] = [];
    for (const shard of shards) {
      if (shard.problem === '' || shard.problem === cancelledByOperator) continue;
      const before = this.#waits.get(shard.start);
      const waitMs = before?.waitMs ?? waitsMs.first;
      const dueMs = before?.dueMs ?? nowMs + waitMs;
      this.#waits.set(shard.start, { waitMs, dueMs, atMs: nowMs });
      if (nowMs >= dueMs) due.push(shard);
    }
    for (const [start, { atMs }] of this.#waits)
      if (nowMs - atMs > waitsMs.longest) this.#waits.delete(start);
    return due;
  }

  onRetried({ start }: Assignment, nowMs: number): void {
    const waitMs = Math.min(waitsMs.longest, 2 * (this.#waits.get(start)?.waitMs ?? waitsMs.first));
    this.#waits.set(start, { waitMs, dueMs: undefined, atMs: nowMs });
  }
}
