import type { SpanResponse } from '../../../gen/synod/group/v1/group.js';
import type { Place } from '../../../gen/synod/shard/v1/state.js';
import { countBefore } from '../../runtime/binary-search.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { StoreEvent } from '../../state/mvcc/chunk.js';
import { pauseAfterMs } from '../../state/shards/search.js';
import { spanOf } from '../../state/mvcc/spans.js';
import { batchLimitBytes, type Watcher } from '../etcd/watch-feed.js';
import { eventBytes } from '../etcd/watch-wire.js';
import type { GroupQueries } from './queries.js';
import { eventsFor, SpreadRevisions, type Announced } from './spread-revision.js';
import type { WatchCopies } from './watch-copies.js';

type PollKind = 'waiting' | 'urgent' | 'long';

/** The part of a watch that one group serves. */
interface Source {
  readonly place: Place;
  /** The group has closed this revision, and all changes through it have arrived. */
  through: number;
  /** If this is above `through`, its next events have this revision, and were too long for a usual poll. */
  longRevision: number;
  /** It must report its revision for a request for progress. */
  isAsked: boolean;
  readonly polls: Set<PollKind>;
  failedMs: number | undefined;
}

/** Each urgent poll can cost a log entry. A watch over more places than this waits 1 ms for each. */
const urgentIntervalMs = 10;
const heldLimitBytes = 4 * 1024 * 1024;

const hasLongEvents = ({ longRevision, through }: Source): boolean => longRevision > through;
const revisionOf = ({ change }: StoreEvent): number => change.modRevision;

/**
 * Feeds a watcher whose keys are not all in this group. It polls each owner, and passes an event on when all of them have closed its
 * revision (S17).
 */
export class SpreadWatch {
  readonly #sources = new Set<Source>();
  readonly #closed = new Cancellation();
  /** In the order of their revisions. */
  #held: StoreEvent[] = [];
  #heldBytes = 0;
  /** Large revisions, in order. Each counts as a full batch. */
  readonly #announced: Announced[] = [];
  #isPaused = false;
  /** Also while it waits for one. */
  #hasLongTurn = false;
  #onProgress: ((revision: number) => void) | undefined;
  /** Since when events have waited for a group without any being passed on. */
  heldSinceMs: number | undefined;

  constructor(
    private readonly queries: GroupQueries,
    private readonly watcher: Watcher,
    private readonly copies: WatchCopies,
  ) {
    for (const place of queries.placesOf(spanOf(watcher.range)))
      this.#sources.add({
        place,
        through: 0,
        longRevision: 0,
        isAsked: false,
        polls: new Set(),
        failedMs: undefined,
      });
  }

  resume(): void {
    this.#isPaused = false;
    this.#proceed();
  }

  close(): void {
    this.#closed.abort();
    this.#sources.clear();
    this.copies.setHeld(this, 0);
  }

  /** Goes back to before the first event that it holds. */
  dropHeld(): void {
    const first = this.#held[0]?.change.modRevision ?? Infinity;
    this.#held = [];
    this.#announced.length = countBefore(this.#announced, ({ cursor }) => cursor.revision < first);
    this.#heldBytes = this.#announced.length * batchLimitBytes;
    this.copies.setHeld(this, 0);
    // The responses to open polls would leave a gap, and are ignored with their sources.
    for (const source of [...this.#sources].filter(({ through }) => through >= first)) {
      this.#sources.delete(source);
      this.#sources.add({ ...source, through: first - 1, longRevision: first, polls: new Set() });
    }
    this.queries.local.clock.timer(0, () => this.#proceed());
  }

  /** Calls back with a revision through which the watcher has received everything, once each group has reported. */
  requestProgress(onProgress: (revision: number) => void): void {
    if (this.#onProgress === undefined) for (const source of this.#sources) source.isAsked = true;
    this.#onProgress = onProgress;
    this.#proceed();
  }

  #proceed(): void {
    const { clock, options } = this.queries.local;
    if (this.#closed.aborted || options.closing.aborted) return;
    const sources = [...this.#sources];
    const through = Math.min(...sources.map((source) => source.through));
    this.#deliver(through);
    if (this.#sources.size > 0)
      this.copies.setHeld(this, this.#heldBytes - this.#announced.length * batchLimitBytes);
    const wanted = Math.max(
      ...sources.map(({ longRevision }) => longRevision),
      this.#held.at(-1)?.change.modRevision ?? 0,
      this.#announced.at(-1)?.cursor.revision ?? 0,
    );
    this.heldSinceMs = wanted > through && !this.#isPaused ? (this.heldSinceMs ?? clock.now()) : undefined;
    if (this.#isPaused || this.#sources.size === 0) return;
    if (!sources.some(({ isAsked }) => isAsked)) {
      // A replica that lags can report less than the watcher has already seen.
      if (through >= this.watcher.next - 1) this.#onProgress?.(through);
      this.#onProgress = undefined;
    }
    for (const source of sources) {
      if (hasLongEvents(source) || (this.#heldBytes >= heldLimitBytes && source.through > through)) continue;
      if (source.isAsked || source.through < wanted) void this.#poll(source, 'urgent', wanted);
      else void this.#poll(source, 'waiting', 0);
    }
    const [due] = this.#dueLongSources();
    if (due !== undefined && !this.#hasLongTurn) void this.#pollLong(due.place.group);
  }

  /** Long events are fetched only when they can be passed on, or they could be dropped and fetched again and again. */
  #dueLongSources(): Source[] {
    const sources = [...this.#sources];
    const revision = Math.min(...sources.filter(hasLongEvents).map(({ longRevision }) => longRevision));
    const behind = sources.filter(({ through }) => through < revision);
    return !this.#isPaused && behind.every(hasLongEvents) ? behind : [];
  }

  /** The parts of one revision share a turn, so that the first is not dropped while the last waits. */
  async #pollLong(group: number): Promise<void> {
    this.#hasLongTurn = true;
    await this.copies.inTurn(group, this.#closed, async () => {
      for (const source of this.#dueLongSources()) await this.#poll(source, 'long', source.longRevision);
    });
    this.#hasLongTurn = false;
    this.#proceed();
  }

  #deliver(through: number): void {
    const largeRevision = this.#announced[0]?.cursor.revision ?? Infinity;
    this.#deliverHeld(Math.min(through, largeRevision - 1));
    if (largeRevision <= through && !this.#isPaused && !this.#closed.aborted)
      this.#deliverLarge(largeRevision);
  }

  #deliverLarge(revision: number): void {
    const received = this.#held.filter((event) => revisionOf(event) === revision);
    const announced = this.#announced.filter(({ cursor }) => cursor.revision === revision);
    const revisions = new SpreadRevisions(this.queries, this.watcher, this.#closed);
    this.#isPaused = true;
    if (this.watcher.large?.receive(revisions.of(revision, received, announced)) !== true) return;
    this.#held.splice(0, received.length);
    this.#announced.splice(0, announced.length);
    this.#heldBytes -= announced.length * batchLimitBytes;
    for (const event of received) this.#heldBytes -= eventBytes(event);
  }

  #deliverHeld(through: number): void {
    const held = this.#held;
    while (!this.#isPaused && !this.#closed.aborted && (held[0]?.change.modRevision ?? Infinity) <= through) {
      let bytes = 0;
      const last = Math.min(
        through,
        held.find((event) => (bytes += eventBytes(event)) >= batchLimitBytes)?.change.modRevision ?? through,
      );
      const count = countBefore(held, (event) => revisionOf(event) <= last);
      const batch = held.splice(0, count);
      this.#isPaused = !this.watcher.receive(batch, last);
      this.heldSinceMs = undefined;
      if (this.#isPaused) this.#held = batch.concat(held);
      else for (const event of batch) this.#heldBytes -= eventBytes(event);
    }
  }

  async #poll(source: Source, kind: PollKind, closed: number): Promise<void> {
    if (source.polls.has(kind)) return;
    source.polls.add(kind);
    const { queries, watcher } = this;
    const { clock } = queries.local;
    const [{ isAsked }, nextMs] = [source, clock.now() + Math.max(urgentIntervalMs, this.#sources.size)];
    const value = {
      fromRevision: Math.max(watcher.next, source.through + 1),
      hasPrevious: watcher.hasPrevious === true,
      waits: kind === 'waiting',
      takesCursor: watcher.large !== undefined,
    };
    const ask = (limitBytes?: number): Promise<SpanResponse> =>
      queries.askAt(
        source.place,
        closed,
        { $case: 'changes', value: { ...value, limitBytes } },
        this.#closed,
      );
    const asked = kind === 'long' ? ask() : this.copies.shortPoll(ask);
    const response = await asked.catch((error: unknown) => this.#replace(source, error));
    if (response !== undefined && this.#sources.has(source)) {
      if (isAsked) source.isAsked = false;
      this.#take(source, response, value.fromRevision);
      if (kind === 'urgent' && clock.now() < nextMs) {
        this.#proceed();
        await clock.sleep(Math.max(0, nextMs - clock.now()), this.#closed);
      }
    }
    source.polls.delete(kind);
    this.#proceed();
  }

  #take(source: Source, response: SpanResponse, fromRevision: number): void {
    const { events, revision, compactRevision, cursor } = response;
    if (compactRevision !== undefined && fromRevision > source.through) {
      this.close();
      this.watcher.onCompacted(compactRevision);
      return;
    }
    if (cursor !== undefined && cursor.revision > source.through) {
      this.#announced.push({ place: source.place, cursor });
      this.#announced.sort((one, other) => one.cursor.revision - other.cursor.revision);
      this.#heldBytes += batchLimitBytes;
    }
    for (const event of eventsFor(this.watcher, response)) {
      // The two polls of a source overlap.
      if (revisionOf(event) <= source.through) continue;
      this.#held.push(event);
      this.#heldBytes += eventBytes(event);
    }
    if (events.length > 0) this.#held.sort((one, other) => revisionOf(one) - revisionOf(other));
    source.through = Math.max(source.through, revision);
    source.longRevision = Math.max(source.longRevision, response.longRevision ?? 0);
    source.failedMs = undefined;
  }

  async #replace(source: Source, error: unknown): Promise<undefined> {
    const { clock } = this.queries.local;
    source.failedMs ??= clock.now();
    await clock.sleep(pauseAfterMs(clock.now() - source.failedMs), this.#closed);
    if (this.#sources.delete(source))
      for (const place of this.queries.placesAfter(error, source.place))
        this.#sources.add({ ...source, place, longRevision: 0, polls: new Set() });
    return undefined;
  }
}
