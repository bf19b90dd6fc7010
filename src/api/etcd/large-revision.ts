/**
 * One request can delete more keys than fit into memory, and a watch must receive all of them in one response. The events of a large
 * revision are therefore not collected. A watcher learns where they are, and reads them in pages at the pace of its client.
 */

import type { RevisionCursor } from '../../../gen/synod/group/v1/group.js';
import type { Clock } from '../../runtime/clock.js';
import { ReadExpired, TableDamage } from '../../runtime/table.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { StoreEvent } from '../../state/mvcc/chunk.js';
import { StorageFailure } from '../../storage/errors.js';
import { eventBytes } from './watch-wire.js';

/** The events that one revision has for a watcher. */
export interface LargeRevision {
  readonly revision: number;
  /** Where they are in the history of this group. Undefined if they come from other groups. */
  readonly cursor?: RevisionCursor;
  /**
   * Each call yields the same events, in new arrays that can be empty.
   * @param hasValues false if only the sizes of the values are used
   * @throws ChangesCompacted, CallError, or see `isUnreadable`
   */
  pages(hasValues: boolean): AsyncIterable<StoreEvent[]>;
}

export class ChangesCompacted extends Error {
  constructor(readonly compactRevision: number) {
    super(`the changes before revision ${compactRevision} are compacted`);
    this.name = 'ChangesCompacted';
  }
}

/** Whether a read has failed because its records were deleted, or because the state file is closed or damaged. */
export const isUnreadable = (error: unknown): boolean =>
  error instanceof ReadExpired || error instanceof TableDamage || error instanceof StorageFailure;

export interface Page {
  readonly events: StoreEvent[];
  /** Undefined after the last page. */
  readonly next: RevisionCursor | undefined;
}

/** Covers all changes of a revision. */
export const cursorAt = (revision: number): RevisionCursor => ({
  revision,
  position: revision,
  index: 0,
  lastIndex: 2 ** 32 - 1,
  activatedAt: 0,
});

export async function* pagesFrom(
  first: RevisionCursor,
  read: (cursor: RevisionCursor) => Promise<Page>,
): AsyncGenerator<StoreEvent[]> {
  for (let cursor: RevisionCursor | undefined = first; cursor !== undefined;) {
    const page: Page = await read(cursor);
    yield page.events;
    cursor = page.next;
  }
}

/** Returns the event that the watcher receives for a change, if any. */
type Select = (event: StoreEvent) => StoreEvent | undefined;

const pageLimitEvents = 256;

/** Reads one page at a time for all watchers, so that any number of them block the event loop for only one slice of time. */
export class PageReader {
  readonly #slices: TimeSlices;
  #last: Promise<unknown> = Promise.resolve();

  /** @param limitBytes a page ends with the event that reaches it */
  constructor(
    private readonly clock: Clock,
    private readonly limitBytes: number,
  ) {
    this.#slices = new TimeSlices(clock);
  }

  /** @param changes returns the history from the cursor on. It is called in the turn in which the page is read */
  read(
    cursor: RevisionCursor,
    changes: () => Iterable<StoreEvent>,
    select: Select,
    hasValues: boolean,
  ): Promise<Page> {
    const page = this.#last.then(async () => {
      if (this.#slices.isOver(this.limitBytes)) await this.#slices.pause();
      return this.#fill(cursor, changes(), select, hasValues);
    });
    this.#last = page.catch(() => undefined);
    return page;
  }

  #fill(cursor: RevisionCursor, changes: Iterable<StoreEvent>, select: Select, hasValues: boolean): Page {
    const slices = new TimeSlices(this.clock);
    const lastPosition = Math.max(cursor.revision, cursor.activatedAt);
    const events: StoreEvent[] = [];
    let bytes = 0;
    for (const stored of changes) {
      const { modRevision: position, index } = stored.change;
      if (position > lastPosition || index > cursor.lastIndex) break;
      const isFull = bytes >= this.limitBytes || events.length >= pageLimitEvents;
      if (isFull || slices.isOver()) return { events, next: { ...cursor, position, index } };
      const event = select(stored);
      if (event === undefined) continue;
      events.push(event);
      bytes += hasValues ? eventBytes(event) : 2 * event.change.key.length;
    }
    return { events, next: undefined };
  }
}
