import {
  WatchCreateRequest_FilterType as FilterType,
  type WatchCreateRequest,
  type WatchRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { FlowControl } from '../../grpc-server/call.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { SendReply } from '../../rpc/handlers.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import type { StoreEvent } from '../../state/mvcc/history.js';
import { unlimited, type KeyRange } from '../../state/mvcc/key-range.js';
import { isTombstone } from '../../state/mvcc/version.js';
import { RequestThrottle } from '../request-throttle.js';
import { refusalError, toCancelReason } from './errors.js';
import { Headers } from './header.js';
import { rangeOf } from './range.js';
import { nearestExact } from './transaction-wire.js';
import { WatchFeed, type Watcher, type WatchSource, type WatchStart } from './watch-feed.js';
import { defaultWatchSettings } from './watch-settings.js';
import { eventBytes, fragmentsOf, type WatchReply } from './watch-wire.js';

/** Returns the present rights of a stream's client; undefined while every client may do everything. */
type RightsToWatch = () =>
  | { checkRead(ranges: readonly KeyRange[]): unknown; checkWatching(range: KeyRange): void }
  | undefined;

/** The service `etcdserverpb.Watch`, without its transport. */
export class WatchApi {
  readonly headers: Headers;

  /** Number of watches in all streams. */
  count = 0;

  constructor(
    readonly backend: Pick<ServiceBackend, 'identity' | 'view' | 'stateChanged'>,
    readonly clock: Clock,
    readonly settings = defaultWatchSettings,
    readonly feed: WatchSource = new WatchFeed(backend, clock, settings),
  ) {
    this.headers = new Headers(backend);
  }

  /** Opens a stream, which can have any number of watches. */
  open(send: SendReply<WatchReply>, rights: RightsToWatch, flow?: FlowControl): WatchStream {
    return new WatchStream(this, send, rights, flow);
  }
}

/** In responses that belong to no watch. */
const noWatchId = -1n;

const smallestKey = Buffer.alloc(1);

const replyOverheadBytes = 100;

/** Responses without events that the client has not taken. Further requests wait. Events do not count, so they cannot delay a cancellation. */
const streamLimitRequests = 1024;

/** A watch that starts at the revision of a compaction must not see the versions that this compaction removed. */
function visibleAfter(compactRevision: number, events: readonly StoreEvent[]): readonly StoreEvent[] {
  if ((events[0]?.change.modRevision ?? Infinity) > compactRevision) return events;
  return events.map((event) =>
    event.change.modRevision > compactRevision ? event : { ...event, before: undefined },
  );
}

interface Watch extends Watcher {
  readonly id: bigint;
  readonly options: Omit<WatchCreateRequest, 'key' | 'rangeEnd'>;
  /** Since the last report of progress. */
  hasReceived: boolean;
}

interface Queued {
  readonly request: WatchRequest;
  readonly onTaken: () => void;
}

/** All watches of one client stream. */
export class WatchStream {
  readonly #watches = new Map<bigint, Watch>();
  /** Watches with events that the client could not take. */
  readonly #held = new Set<Watch>();
  /** As in etcd, the id of a watch that ended by a compaction stays in use until the client cancels it. */
  readonly #compactedIds = new Set<bigint>();
  readonly #throttle: RequestThrottle;
  readonly #closed = new Cancellation();
  /** Defined while a new watch waits for other groups. */
  #queued: Queued[] | undefined;
  #unsentBytes = 0;
  #nextId = 0n;
  #progressTimer: Timer | undefined;

  constructor(
    private readonly api: WatchApi,
    private readonly send: SendReply<WatchReply>,
    private readonly rights: RightsToWatch,
    private readonly flow: FlowControl | undefined,
  ) {
    this.#throttle = new RequestThrottle(flow, streamLimitRequests);
  }

  receive(request: WatchRequest): void {
    if (this.#queued === undefined || request.requestUnion?.$case === 'progressRequest')
      this.#execute(request);
    else this.#queued.push({ request, onTaken: this.#throttle.begin() });
  }

  #execute({ requestUnion }: WatchRequest): void {
    switch (requestUnion?.$case) {
      case 'createRequest':
        this.#create(requestUnion.value);
        return;
      case 'cancelRequest': {
        const { watchId } = requestUnion.value;
        const watch = this.#watches.get(watchId);
        if (watch !== undefined) this.#cancel(watch);
        else if (this.#compactedIds.delete(watchId))
          this.#send(this.api.backend.view().revision, { watchId, canceled: true });
        return;
      }
      case 'progressRequest':
        if (this.#watches.size > 0) this.#reportProgress(noWatchId, [...this.#watches.values()]);
        return;
      // etcd ignores an empty request.
      case undefined:
    }
  }

  close(): void {
    this.#closed.abort();
    for (const watch of this.#watches.values()) this.api.feed.delete(watch);
    this.api.count -= this.#watches.size;
    this.#watches.clear();
    this.#held.clear();
    this.#progressTimer?.cancel();
  }

  #isFull(): boolean {
    return this.#unsentBytes >= this.api.settings.unsentLimitBytes || this.#isBackedUp();
  }

  /** While its connection is backed up, a stream has one response in transit, so that many streams together stay within its limit. */
  #isBackedUp(): boolean {
    return this.#unsentBytes > 0 && this.flow?.isBackedUp === true;
  }

  #create(request: WatchCreateRequest): void {
    const view = this.api.backend.view();
    const { key, rangeEnd, ...options } = request;
    const range = rangeOf({ key: key.length === 0 ? smallestKey : key, rangeEnd });
    const cancelReason = this.#refusalOf(request, range);
    if (cancelReason !== undefined) {
      this.#send(view.revision, { watchId: noWatchId, created: true, canceled: true, cancelReason });
      return;
    }
    const prepared = this.api.feed.prepare?.(range, nearestExact(options.startRevision), this.#closed);
    if (prepared === undefined) this.#start(options, range, view);
    else void this.#startLater(options, range, prepared);
  }

  /** Clients match responses to requests by their order, so later requests wait. */
  async #startLater(
    options: Watch['options'],
    range: KeyRange,
    prepared: Promise<WatchStart>,
  ): Promise<void> {
    const queued: Queued[] = (this.#queued = []);
    const start = await prepared;
    this.#queued = undefined;
    if (this.#closed.aborted) return;
    this.#start(options, range, start);
    for (const { request } of queued) this.receive(request);
    for (const { onTaken } of queued) onTaken();
  }

  #start(options: Watch['options'], range: KeyRange, { revision, compactRevision }: WatchStart): void {
    const { watchId, filters, progressNotify } = options;
    const watch: Watch = {
      id: watchId === 0n ? this.#freeId() : watchId,
      options,
      range,
      next: nearestExact(options.startRevision) || revision + 1,
      hasPrevious: options.prevKv,

      hasReceived: false,
      accepts: ({ change }) =>
        !filters.includes(isTombstone(change) ? FilterType.NODELETE : FilterType.NOPUT),
      receive: (events, through) => this.#sendEvents(watch, visibleAfter(compactRevision, events), through),
      onCompacted: (compacted) => this.#cancel(watch, BigInt(compacted)),
    };
    this.#watches.set(watch.id, watch);
    this.api.count += 1;
    this.#send(revision, { watchId: watch.id, created: true });
    if (watch.next < compactRevision) watch.onCompacted(compactRevision);
    else this.api.feed.add(watch);
    if (progressNotify) this.#progressTimer ??= this.#startProgressTimer();
  }

  /** Returns why a watch cannot be created. */
  #refusalOf({ startRevision, watchId }: WatchCreateRequest, range: KeyRange): string | undefined {
    const { key, end } = range;
    if (startRevision < 0n) return refusalError('revision-compacted').message;
    const denial = this.#denialOf(range, false);
    if (denial !== undefined) return denial;
    if (end !== undefined && end !== unlimited && key >= end) return 'mvcc: watcher range is empty';
    return watchId !== 0n && this.#isInUse(watchId)
      ? 'mvcc: duplicate watch ID provided on the WatchStream'
      : undefined;
  }

  /** Returns why the client may not read a range. */
  #denialOf(range: KeyRange, isOpen: boolean): string | undefined {
    try {
      if (isOpen) this.rights()?.checkWatching(range);
      else this.rights()?.checkRead([range]);
      return undefined;
    } catch (error) {
      return toCancelReason(error);
    }
  }

  #isInUse(id: bigint): boolean {
    return this.#watches.has(id) || this.#compactedIds.has(id);
  }

  #freeId(): bigint {
    while (this.#isInUse(this.#nextId)) this.#nextId += 1n;
    this.#nextId += 1n;
    return this.#nextId - 1n;
  }

  #cancel(watch: Watch, compactRevision = 0n, cancelReason = ''): void {
    this.api.feed.delete(watch);
    this.#held.delete(watch);
    if (this.#watches.delete(watch.id)) this.api.count -= 1;
    if (compactRevision > 0n) this.#compactedIds.add(watch.id);
    const revision = compactRevision === 0n ? this.api.backend.view().revision : 0;
    const header = this.api.headers.encodedAt(revision);
    this.#sendReply({ header, watchId: watch.id, canceled: true, compactRevision, cancelReason });
  }

  #sendEvents(watch: Watch, events: readonly StoreEvent[], through: number): boolean {
    if (this.#isFull()) {
      this.#held.add(watch);
      return false;
    }
    // The rights of the client can have changed.
    const cancelReason = this.#denialOf(watch.range, true);
    if (cancelReason !== undefined) {
      this.#cancel(watch, 0n, cancelReason);
      return true;
    }
    const { id: watchId, options } = watch;
    watch.hasReceived = true;
    const header = this.api.headers.encodedAt(through);
    const fragments = options.fragment ? fragmentsOf(events) : [events];
    let left = fragments.length;
    for (const fragment of fragments) {
      left -= 1;
      this.#sendReply({ header, watchId, events: fragment, hasPrevious: options.prevKv, fragment: left > 0 });
    }
    return true;
  }

  #send(revision: number, fields: Omit<WatchReply, 'header'>): void {
    this.#sendReply({ header: this.api.headers.encodedAt(revision), ...fields });
  }

  /** All responses leave in this order. */
  #sendReply(reply: WatchReply): void {
    const bytes =
      replyOverheadBytes + (reply.events?.reduce((sum, event) => sum + eventBytes(event), 0) ?? 0);
    this.#unsentBytes += bytes;
    const onSent = reply.events === undefined ? this.#throttle.begin() : undefined;
    this.send(reply, () => {
      this.#unsentBytes -= bytes;
      onSent?.();
      if (this.#held.size === 0 || this.#isBackedUp()) return;
      if (this.#unsentBytes <= this.api.settings.unsentLimitBytes / 2) this.#resume();
    });
  }

  #resume(): void {
    const held = [...this.#held];
    this.#held.clear();
    for (const watch of held) this.api.feed.add(watch);
  }

  /**
   * Sends the present revision if the watches have received everything up to it, and none waits for a later one. A client that gets no
   * answer asks again.
   */
  #reportProgress(watchId: bigint, watches: readonly Watch[]): void {
    const { spread } = this.api.feed;
    if (spread === undefined || !watches.some((watch) => spread.has(watch))) {
      const revision = this.api.feed.progressOf(watches);
      this.#sendProgress(watchId, watches, revision);
      return;
    }
    // Watches of different groups stand at different revisions (S21).
    for (const watch of watches) {
      if (!spread.has(watch)) this.#reportProgress(watch.id, [watch]);
      spread
        .get(watch)
        ?.requestProgress((reached) =>
          this.#sendProgress(this.#watches.size === 1 ? watchId : watch.id, [watch], reached),
        );
    }
  }

  #sendProgress(watchId: bigint, watches: readonly Watch[], revision: number | undefined): void {
    if (revision === undefined || this.#isFull()) return;
    if (watches.some(({ options }) => options.startRevision > revision)) return;
    this.#send(revision, { watchId });
  }

  /** Reports the progress of each watch that asked for it and has received nothing since the last report. */
  #startProgressTimer(): Timer {
    return this.api.clock.timer(this.api.settings.progressIntervalMs, () => {
      for (const watch of this.#watches.values()) {
        if (!watch.options.progressNotify) continue;
        if (!watch.hasReceived) this.#reportProgress(watch.id, [watch]);
        watch.hasReceived = false;
      }
      this.#progressTimer = this.#startProgressTimer();
    });
  }
}
