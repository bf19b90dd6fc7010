/**
 * Tracks how much of a bounded table each owner holds, so that a full table evicts from the owner with the most. That applies only
 * above a sixteenth of the limit. Otherwise the records of idle and deleted users would stay forever, and leave ever less to the others.
 *
 * All results follow from the present records alone, so a replica that has loaded a snapshot evicts the same ones (R13).
 */
import sortedBTree from 'sorted-btree';
import type { Owner } from '../auth/owner.js';

export type Measure = 'count' | 'bytes';

/** Part of the state version. */
const largeShare = 1 / 16;

const comparePositions = (one: number, other: number): number => one - other;

class Share<Item> {
  readonly items = new sortedBTree.default<number, Item>(undefined, comparePositions);
  count = 0;
  bytes = 0;

  constructor(readonly owner: Owner) {}
}

export class Shares<Item> {
  readonly #shares = new Map<Owner, Share<Item>>();
  /** The shares that are large by either measure. The limits keep them few. */
  readonly #large = new Set<Share<Item>>();

  /** @param limits of the whole table */
  constructor(private readonly limits: Readonly<Record<Measure, number>>) {}

  /** @param position unique, and lowest for the oldest item */
  add(owner: Owner, position: number, item: Item, bytes = 0): void {
    const share = this.#shares.get(owner) ?? new Share(owner);
    this.#shares.set(owner, share);
    share.items.set(position, item);
    this.#resize(share, 1, bytes);
  }

  delete(owner: Owner, position: number, bytes = 0): void {
    const share = this.#shares.get(owner);
    if (share?.items.delete(position) === true) this.#resize(share, -1, -bytes);
  }

  countOf(owner: Owner): number {
    return this.#shares.get(owner)?.count ?? 0;
  }

  oldestOf(owner: Owner): Item | undefined {
    const items = this.#shares.get(owner)?.items;
    const position = items?.minKey();
    return position === undefined ? undefined : items?.get(position);
  }

  /** The owner to evict from; undefined if the oldest item of the whole table is to go. Of equal shares, the lowest owner is chosen. */
  largest(measure: Measure, spared?: Owner): Owner | undefined {
    if (this.#shares.size === 1) return undefined;
    let largest: Share<Item> | undefined;
    for (const share of this.#large) {
      if (share.owner === spared) continue;
      const order =
        largest === undefined ? 1 : share[measure] - largest[measure] || largest.owner - share.owner;
      if (order > 0 && this.#isLarge(share, measure)) largest = share;
    }
    return largest?.owner;
  }

  #isLarge(share: Share<Item>, measure: Measure): boolean {
    return share[measure] > largeShare * this.limits[measure];
  }

  #resize(share: Share<Item>, count: number, bytes: number): void {
    share.count += count;
    share.bytes += bytes;
    if (this.#isLarge(share, 'count') || this.#isLarge(share, 'bytes')) this.#large.add(share);
    else this.#large.delete(share);
    if (share.count === 0) this.#shares.delete(share.owner);
  }
}
