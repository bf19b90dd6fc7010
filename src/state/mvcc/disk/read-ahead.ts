import type { Place } from './layout.js';
import type { StoredVersions } from './stored-versions.js';

const batchItems = 64;
/** A reader holds three batches, so longer keys are not read ahead. */
const keyLimitBytes = 4096;
/** Bounds the wait for one batch, and what it displaces from the page cache. */
export const batchValueBytes = 8 * 2 ** 20;

/** Loads the versions that a long read will reach on another thread, while the state file is outside the page cache. */
export class ReadAhead {
  #due: Promise<void> | undefined;

  /** @param needsValues whether the reader uses the values of the next items */
  constructor(public needsValues: boolean) {}

  /** Returns a load to wait for, which never rejects. A reader that does so at least every 64 items finds its pages in memory. */
  takeLoad(): Promise<void> | undefined {
    const due = this.#due;
    this.#due = undefined;
    return due;
  }

  /** Passes on the items in order. The first ones are not loaded, because most reads end there. */
  *over<Item extends { readonly key: string } | undefined>(
    items: Iterable<Item>,
    stored: StoredVersions,
    placeOf: (item: Item) => Place | undefined,
  ): Generator<Item> {
    const requested: { readonly items: Item[]; readonly loaded: Promise<void> | undefined }[] = [];
    let batch: Item[] = [];
    let count = 0;
    for (const item of items) {
      count += 1;
      if (count <= batchItems || (!stored.table.isCold && requested.length + batch.length === 0)) yield item;
      else if ((item?.key.length ?? 0) > keyLimitBytes) {
        for (const earlier of requested.splice(0)) yield* earlier.items;
        yield* batch.splice(0);
        yield item;
      } else if (batch.push(item) === batchItems) {
        const places = stored.table.isCold ? batch.flatMap((each) => placeOf(each) ?? []) : [];
        requested.push({ items: batch, loaded: this.#load(stored, places) });
        batch = [];
        if (requested.length < 3) continue;
        // The disk works on the third batch while the reader waits for the second, and then uses the first.
        this.#due = requested[1]?.loaded;
        yield* requested.shift()?.items ?? [];
      }
    }
    this.#due = requested.at(-1)?.loaded;
    for (const rest of requested) yield* rest.items;
    yield* batch;
  }

  #load(stored: StoredVersions, places: readonly Place[]): Promise<void> | undefined {
    if (places.length === 0) return undefined;
    // The read that follows reports any failure.
    return stored.readAhead(places, this.needsValues ? batchValueBytes : 0).catch(() => undefined);
  }
}
