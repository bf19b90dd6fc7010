/**
 * Each watch of another group's keys gets its own copy of the events, so one put could reach a replica a thousand times at once. The more
 * polls are open, the shorter their responses must be. Longer ones are fetched a few at a time, and events that cannot be passed on yet are
 * dropped beyond a limit, to be fetched again.
 */
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock } from '../../runtime/clock.js';
import { EvictingPool } from '../../runtime/evicting-pool.js';
import { ampleMemory } from '../../runtime/memory-plan.js';
import { WaitingPool } from '../../runtime/waiting-pool.js';
import { CopyShare } from '../call/copy-memory.js';

/** These sizes are in pages of the watch settings. */
const pagesOf = { openPolls: 64, shortestPoll: 1 / 16, heldEvents: 256 } as const;
const longPollsOfGroup = 8;

interface Holder {
  dropHeld(): void;
}

export class WatchCopies {
  /** A group that is down must not take the turns of the others. */
  readonly #turns = new Map<number, WaitingPool>();
  readonly #held: EvictingPool<Holder>;
  #openPolls = 0;

  constructor(
    private readonly pageBytes: number,
    private readonly clock: Clock,
    plan = ampleMemory,
  ) {
    const limitBytes = Math.min(pagesOf.heldEvents * pageBytes, plan.bytesFor('spreadEvents'));
    this.#held = new EvictingPool(limitBytes, (holder) => holder.dropHeld());
  }

  async shortPoll<Response>(ask: (limitBytes: number) => Promise<Response>): Promise<Response> {
    this.#openPolls += 1;
    const pages = Math.max(pagesOf.shortestPoll, pagesOf.openPolls / this.#openPolls);
    try {
      return await ask(Math.ceil(pages * this.pageBytes));
    } finally {
      this.#openPolls -= 1;
    }
  }

  /** Does nothing if the signal aborts first. @param fetch must not wait for new changes */
  async inTurn(group: number, signal: CancelSignal, fetch: () => Promise<void>): Promise<void> {
    const turns = this.#turns.get(group) ?? new WaitingPool(longPollsOfGroup, this.clock);
    this.#turns.set(group, turns);
    const turn = new CopyShare(() => turns, signal, signal);
    await turn
      .waitFor(1)
      .then(fetch, () => undefined)
      .finally(turn.end);
  }

  /** Records what a watch holds now, and makes others drop their events if that is too much. */
  setHeld(holder: Holder, bytes: number): void {
    if (bytes !== this.#held.bytesOf(holder)) this.#held.set(holder, bytes);
  }
}
