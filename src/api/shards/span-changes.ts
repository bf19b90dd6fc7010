import type {
  RevisionCursor,
  SpanResponse,
  SpanRequest_Changes as ChangesRequest,
  SpanRequest_Events as EventsRequest,
} from '../../../gen/synod/group/v1/group.js';
import type { LocalGroup } from '../../replica/shards/local-group.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import { ReadExpired } from '../../runtime/table.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { StoreEvent } from '../../state/mvcc/chunk.js';
import { revisionOf, valueBytesOf } from '../../state/mvcc/version.js';
import type { ReadView } from '../../state/reads/read-view.js';
import { highest, servesSince } from '../../state/shards/holdings.js';
import { isChangeOf, movedChanges, movedEventOf } from '../../state/shards/moved-changes.js';
import { movedVersion } from '../../state/shards/pieces.js';
import { keyRangeOf, partsIn, type Span } from '../../state/mvcc/spans.js';
import { ChangesCompacted, cursorAt, type Page } from '../etcd/large-revision.js';
import type { Watcher, WatchFeed } from '../etcd/watch-feed.js';
import { eventBytes, versionBytes } from '../etcd/watch-wire.js';
import type { RoutedWatcher } from './routed-feed.js';

/** Half of the time after which a stream between groups gives up a call. */
const pollLimitMs = 5000;

interface Polled {
  readonly events: readonly StoreEvent[];
  readonly through: number;
  readonly compactRevision?: number;
  readonly cursor?: RevisionCursor | undefined;
}

/** The keys of a request, and the state in which this group has them. */
interface Served {
  readonly view: ReadView;
  readonly span: Span;
  /** The group has no changes of these keys before this revision. */
  readonly oldest: number;
}

const valueSizesOf = ({ change, before }: StoreEvent): number[] => [
  valueBytesOf(change),
  before === undefined ? 0 : valueBytesOf(before),
];

const toWire = (
  { events, through, ...rest }: Polled,
  hasPrevious: boolean,
  hasValues = true,
): Partial<SpanResponse> => ({
  ...rest,
  revision: through,
  events: events.map(({ change, before }) => ({
    change: movedVersion(change, hasValues),
    before: hasPrevious ? before && movedVersion(before, hasValues) : undefined,
  })),
  valueBytes: hasValues ? [] : events.flatMap(valueSizesOf),
});

/** Serves this group's part of a watch over several groups. */
export class SpanChanges {
  constructor(
    private readonly local: LocalGroup,
    private readonly feed: WatchFeed,
  ) {}

  /** Returns the next changes. A large revision comes last, as a cursor for `page`. */
  async poll(served: Served, request: ChangesRequest, signal: CancelSignal): Promise<Partial<SpanResponse>> {
    const polled = servesSince(this.local.sharding, keyRangeOf(served.span), request.fromRevision)
      ? await this.#pollFeed(served.span, request, signal)
      : await this.#pollMoved(served, request);
    const { limitBytes = Infinity, hasPrevious } = request;
    const bytes = polled.events.reduce(
      (sum, event) => sum + (hasPrevious ? eventBytes(event) : versionBytes(event.change)),
      0,
    );
    const [first] = polled.events;
    if (first === undefined || bytes <= limitBytes) return toWire(polled, hasPrevious);
    const longRevision = revisionOf(first.change);
    return { revision: longRevision - 1, longRevision };
  }

  /** @throws ReadExpired if the keys have moved since the cursor was returned */
  async page(
    served: Served,
    cursor: RevisionCursor,
    { hasPrevious, hasValues }: EventsRequest,
  ): Promise<Partial<SpanResponse>> {
    const selection = { range: keyRangeOf(served.span), hasPrevious, accepts: () => true };
    this.feed.holds.renewPolled(cursor.revision);
    try {
      const { events, next } =
        cursor.activatedAt === 0
          ? await this.feed.page(selection, cursor, hasValues)
          : await this.#movedPage(served, cursor, hasValues);
      return toWire({ events, through: 0, cursor: next }, hasPrevious, hasValues);
    } catch (error) {
      if (error instanceof ChangesCompacted) return { compactRevision: error.compactRevision };
      throw error;
    }
  }

  async #pollMoved({ view, span, oldest }: Served, request: ChangesRequest): Promise<Polled> {
    const { fromRevision, takesCursor } = request;
    if (fromRevision < Math.max(oldest, view.historyRevision))
      return { events: [], through: 0, compactRevision: view.compactRevision };
    const holdings = partsIn(this.local.sharding?.holdings ?? [], span);
    const largeBytes = takesCursor === true ? this.feed.settings.pageBytes : Infinity;
    const { events, through, isLastLarge } = await movedChanges(
      view.frozen(),
      { holdings, span, fromRevision, largeBytes },
      new TimeSlices(this.local.clock),
    );
    const activatedAt = highest(holdings, 'activatedAt');
    return { events, through, cursor: isLastLarge ? { ...cursorAt(through), activatedAt } : undefined };
  }

  #movedPage({ view, span, oldest }: Served, cursor: RevisionCursor, hasValues: boolean): Promise<Page> {
    const holdings = partsIn(this.local.sharding?.holdings ?? [], span);
    if (highest(holdings, 'activatedAt') !== cursor.activatedAt) throw new ReadExpired();
    const firstRevision = Math.max(oldest, view.historyRevision);
    if (cursor.revision < firstRevision)
      throw new ChangesCompacted(Math.max(view.compactRevision, firstRevision));
    const reader = view.frozen();
    return this.feed.pages.read(
      cursor,
      () => reader.changes(cursor.position, cursor.index, Infinity),
      ({ change }) =>
        revisionOf(change) === cursor.revision && isChangeOf(span, holdings, change)
          ? movedEventOf(reader, change)
          : undefined,
      hasValues,
    );
  }

  #pollFeed(span: Span, request: ChangesRequest, signal: CancelSignal): Promise<Polled> {
    const { fromRevision, hasPrevious, waits, takesCursor = false } = request;
    const { feed, local } = this;
    return new Promise((resolve) => {
      const settle = (polled: Polled): true => {
        if (polled.cursor !== undefined) feed.holds.renewPolled(polled.through);
        feed.delete(watcher);
        timer.cancel();
        signal.removeEventListener('abort', stop);
        resolve(polled);
        return true;
      };
      const stop = (): void => {
        const next = feed.positionOf(watcher);
        settle({ events: [], through: next > fromRevision ? next - 1 : 0 });
      };
      // The search through one revision can take longer than a poll, and the next poll would begin it again.
      const expire = (): void => {
        const next = feed.positionOf(watcher);
        const isStuck = next <= local.revision && (next === fromRevision || feed.isInLongRevision);
        if (takesCursor && isStuck) settle({ events: [], through: next, cursor: cursorAt(next) });
        else stop();
      };
      const large: Watcher['large'] = {
        // Each watch gets its own copy of these events, so fewer count as large than for a local one.
        limitBytes: feed.settings.pageBytes,
        receive: ({ revision, cursor }) => settle({ events: [], through: revision, cursor }),
      };
      const watcher: RoutedWatcher = {
        range: span.end === `${span.start}\0` ? { key: span.start, end: undefined } : keyRangeOf(span),
        next: fromRevision,
        hasPrevious,
        accepts: () => true,
        receive: (events, through) => settle({ events, through }),
        large: takesCursor ? large : undefined,
        onCompacted: (compactRevision) => settle({ events: [], through: 0, compactRevision }),
        onMoved: stop,
        onCaughtUp: (through) => waits || settle({ events: [], through }),
      };
      const timer = local.clock.timer(pollLimitMs, expire);
      signal.addEventListener('abort', stop);
      feed.add(watcher);
    });
  }
}
