import type { StoreEvent } from '../../state/mvcc/history.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import type { ReadView } from '../../state/read-view.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Clock, Timer } from '../../runtime/clock.js';
import { RangeIndex } from './range-index.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import { eventBytes } from './watch-wire.js';

/** Receives the changes of a range of keys, in order and each once. */
export interface Watcher {
  readonly range: KeyRange;
  /** The first revision whose changes it has not received. The feed keeps it up to date only for watchers that it gives back. */
  next: number;
  accepts(event: StoreEvent): boolean;
  /**
   * Receives the changes that follow those received before, up to and with a revision. Returns false if it takes none now. The feed
   * then forgets the watcher, which can be added again.
   */
  receive(events: readonly StoreEvent[], through: number): boolean;
  /** The history has lost changes that the watcher has not received. The feed has forgotten the watcher. */
  onCompacted(compactRevision: number): void;
}

/** Changes that a watcher will receive at once. Ends between two revisions. */
interface Batch {
  readonly events: StoreEvent[];
  lastRevision: number;
  revisions: number;
  bytes: number;
}

const batchLimitRevisions = 1000;
const batchLimitBytes = 1024 * 1024;

/** If a transaction put a key and then deleted it, the event of the deletion has the version before the transaction, as in etcd. */
function watchedEvent(store: ReadView, event: StoreEvent): StoreEvent {
  const { change, before } = event;
  if (before?.modRevision !== change.modRevision) return event;
  return { change, before: store.versionBefore(change) };
}

/** Reads the history once for all of its watchers. */
class HistoryReader {
  readonly watchers = new Set<Watcher>();
  readonly #index = new RangeIndex<Watcher>();
  readonly #batches = new Map<Watcher, Batch>();
  /** Where to read on. */
  #revision = 0;
  /** Changes of this revision that were read already. */
  #skipped = 0;

  constructor(private readonly limitRevisions: number) {}

  /** Must be called before the first watcher is added. */
  begin(revision: number): void {
    [this.#revision, this.#skipped] = [revision, 0];
  }

  add(watcher: Watcher): void {
    this.watchers.add(watcher);
    this.#index.add(watcher);
  }

  delete(watcher: Watcher): void {
    if (!this.watchers.delete(watcher)) return;
    this.#index.delete(watcher);
    this.#batches.delete(watcher);
  }

  /** Reads on for a slice of time. Returns whether the watchers have received everything. */
  advance(store: ReadView, slices: TimeSlices): boolean {
    if (this.#revision < store.historyRevision) this.#skipCompacted(store);
    for (const stored of store.changes(this.#revision, this.#skipped)) {
      const event = watchedEvent(store, stored);
      const { key, modRevision, index } = event.change;
      [this.#revision, this.#skipped] = [modRevision, index + 1];
      let isOver = slices.isOver();
      this.#index.forEach(key, (watcher) => {
        this.#collect(watcher, event);
        isOver ||= slices.isOver();
      });
      if (isOver) return false;
    }
    this.begin(store.revision + 1);
    for (const [watcher, batch] of this.#batches) {
      this.#deliver(watcher, batch, store.revision);
      if (slices.isOver()) return false;
    }
    return true;
  }

  #skipCompacted({ historyRevision, compactRevision }: ReadView): void {
    for (const watcher of this.watchers) {
      if (watcher.next >= historyRevision) continue;
      this.delete(watcher);
      watcher.onCompacted(compactRevision);
    }
    this.begin(historyRevision);
  }

  #collect(watcher: Watcher, event: StoreEvent): void {
    const { modRevision } = event.change;
    if (modRevision < watcher.next || !watcher.accepts(event)) return;
    const batch = this.#batches.get(watcher);
    if (batch !== undefined) {
      const isNewRevision = modRevision > batch.lastRevision;
      const isFull = batch.revisions >= this.limitRevisions || batch.bytes >= batchLimitBytes;
      if (!isNewRevision || !isFull) {
        batch.events.push(event);
        batch.lastRevision = modRevision;
        batch.revisions += isNewRevision ? 1 : 0;
        batch.bytes += eventBytes(event);
        return;
      }
      this.#deliver(watcher, batch, batch.lastRevision);
      if (!this.watchers.has(watcher)) return;
    }
    const bytes = eventBytes(event);
    this.#batches.set(watcher, { events: [event], lastRevision: modRevision, revisions: 1, bytes });
  }

  #deliver(watcher: Watcher, { events }: Batch, through: number): void {
    this.#batches.delete(watcher);
    if (watcher.receive(events, through)) return;
    watcher.next = events[0]?.change.modRevision ?? through + 1;
    this.delete(watcher);
  }
}

/**
 * Feeds watchers from the history of the store. Nothing is queued for a watcher that is slow or begins in the past: it reads the
 * history later.
 */
export class WatchFeed {
  /** For watchers that have received everything. They receive each revision by itself. */
  readonly #live = new HistoryReader(1);
  /** For watchers that catch up. */
  readonly #past = new HistoryReader(batchLimitRevisions);
  /** Watchers for the next reading of the past. */
  readonly #waiting = new Set<Watcher>();
  #timer: Timer | undefined;

  constructor(
    private readonly backend: Pick<ServiceBackend, 'view' | 'stateChanged'>,
    private readonly clock: Clock,
  ) {
    backend.stateChanged.add(() => {
      if (this.#live.watchers.size > 0) this.#schedule();
    });
  }

  /** Feeds a watcher from its revision `next` on, which can be in the future. */
  add(watcher: Watcher): void {
    const revision = this.backend.view().revision;
    if (watcher.next > revision) {
      if (this.#live.watchers.size === 0) this.#live.begin(revision + 1);
      this.#live.add(watcher);
    } else {
      this.#waiting.add(watcher);
      this.#schedule();
    }
  }

  delete(watcher: Watcher): void {
    this.#live.delete(watcher);
    this.#past.delete(watcher);
    this.#waiting.delete(watcher);
  }

  /** Resolves when a key in one of the ranges may have changed after this call, or when the signal aborts. */
  nextChange(ranges: readonly KeyRange[], signal: CancelSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve();
    const next = this.backend.view().revision + 1;
    return new Promise((resolve) => {
      const wake = (): true => {
        for (const watcher of watchers) this.delete(watcher);
        signal.removeEventListener('abort', wake);
        resolve();
        return true;
      };
      const watchers = ranges.map((range): Watcher => ({
        range,
        next,
        accepts: () => true,
        receive: wake,
        onCompacted: wake,
      }));
      for (const watcher of watchers) this.add(watcher);
      signal.addEventListener('abort', wake);
    });
  }

  /** The present revision, if all these watchers have received everything up to it. */
  progressOf(watchers: Iterable<Watcher>): number | undefined {
    const view = this.backend.view();
    if (this.#live.watchers.size === 0) return undefined;
    if (!this.#live.advance(view, new TimeSlices(this.clock))) return undefined;
    for (const watcher of watchers) if (!this.#live.watchers.has(watcher)) return undefined;
    return view.revision;
  }

  #schedule(): void {
    this.#timer ??= this.clock.timer(0, () => {
      this.#timer = undefined;
      if (!this.#advance(this.backend.view())) this.#schedule();
    });
  }

  /** Returns whether all watchers have received everything. */
  #advance(store: ReadView): boolean {
    const slices = new TimeSlices(this.clock);
    if (this.#live.watchers.size > 0 && !this.#live.advance(store, slices)) return false;
    if (this.#past.watchers.size === 0) this.#beginPast();
    if (this.#past.watchers.size > 0 && !this.#past.advance(store, slices)) return false;
    for (const watcher of this.#past.watchers) {
      this.#past.delete(watcher);
      watcher.next = Math.max(watcher.next, store.revision + 1);
      this.add(watcher);
    }
    return this.#waiting.size === 0;
  }

  #beginPast(): void {
    let first = Infinity;
    for (const watcher of this.#waiting) {
      first = Math.min(first, watcher.next);
      this.#past.add(watcher);
    }
    this.#waiting.clear();
    this.#past.begin(first);
  }
}
