import type { RevisionCursor, SpanResponse } from '../../../gen/synod/group/v1/group.js';
import type { MovedVersion, Place } from '../../../gen/synod/shard/v1/state.js';
import { toBinaryString } from '../../runtime/bytes.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { StoreEvent } from '../../state/mvcc/chunk.js';
import type { Version } from '../../state/mvcc/version.js';
import { pauseAfterMs } from '../../state/shards/search.js';
import { ChangesCompacted, pagesFrom, type LargeRevision, type Page } from '../etcd/large-revision.js';
import type { Watcher } from '../etcd/watch-feed.js';
import { isOutage } from './group-stream.js';
import { versionFromWire, type GroupQueries } from './queries.js';
import { searchLimitMs } from './router.js';

/** The events of a large revision that one group has announced. */
export interface Announced {
  readonly place: Place;
  readonly cursor: RevisionCursor;
}

const noBytes = Buffer.alloc(0);
const heapValueLimitBytes = 16 * 1024;

/**
 * A long value stays in the response, outside the heap, because each watch has its own copy.
 * @param valueBytes set if the response has only the size of the value
 */
function watchedVersion(received: MovedVersion, valueBytes: number | undefined): Version {
  if (valueBytes !== undefined) return { ...versionFromWire(received), valueBytes };
  const { value } = received;
  if (value.length <= heapValueLimitBytes) return versionFromWire(received);
  return {
    ...versionFromWire({ ...received, value: noBytes }),
    valueBytes: value.length,
    get value() {
      return toBinaryString(value);
    },
    copyValue: (target, offset) => target.set(value, offset),
  };
}

/** The events of a response that a watcher accepts. */
export function eventsFor(watcher: Watcher, response: SpanResponse): StoreEvent[] {
  const events: StoreEvent[] = [];
  for (const [at, { change, before }] of response.events.entries()) {
    const event = change && {
      change: watchedVersion(change, response.valueBytes[2 * at]),
      before: before && watchedVersion(before, response.valueBytes[2 * at + 1]),
    };
    if (event !== undefined && watcher.accepts(event)) events.push(event);
  }
  return events;
}

/** Fetches large revisions from the groups that have announced them. */
export class SpreadRevisions {
  constructor(
    private readonly queries: GroupQueries,
    private readonly watcher: Watcher,
    private readonly signal: CancelSignal,
  ) {}

  /** @param received the events of the same revision from places that have only a few */
  of(revision: number, received: readonly StoreEvent[], announced: readonly Announced[]): LargeRevision {
    return { revision, pages: (hasValues) => this.#pages(received, announced, hasValues) };
  }

  async *#pages(
    received: readonly StoreEvent[],
    announced: readonly Announced[],
    hasValues: boolean,
  ): AsyncGenerator<StoreEvent[]> {
    yield [...received];
    for (const { place, cursor } of announced)
      yield* pagesFrom(cursor, (next) => this.#page(place, next, hasValues));
  }

  async #page(place: Place, cursor: RevisionCursor, hasValues: boolean): Promise<Page> {
    const response = await this.#ask(place, cursor, hasValues);
    if (response.compactRevision !== undefined) throw new ChangesCompacted(response.compactRevision);
    return { events: eventsFor(this.watcher, response), next: response.cursor };
  }

  /** A cursor is valid at each replica of its group, but not in a group to which the keys move. */
  async #ask(place: Place, cursor: RevisionCursor, hasValues: boolean): Promise<SpanResponse> {
    const { queries, signal } = this;
    const { clock } = queries.local;
    const value = { cursor, hasValues, hasPrevious: this.watcher.hasPrevious === true };
    const startMs = clock.now();
    for (;;) {
      try {
        return await queries.askAt(place, cursor.revision, { $case: 'events', value }, signal);
      } catch (error) {
        const elapsedMs = clock.now() - startMs;
        if (!isOutage(error) || elapsedMs >= searchLimitMs || signal.aborted) throw error;
        await clock.sleep(pauseAfterMs(elapsedMs), signal);
      }
    }
  }
}
