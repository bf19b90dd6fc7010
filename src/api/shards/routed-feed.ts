import type { CancelSignal } from '../../runtime/cancellation.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import { servesSince } from '../../state/shards/holdings.js';
import { spanOf } from '../../state/shards/spans.js';
import type { Watcher, WatchFeed } from '../etcd/watch-feed.js';
import { highestRevision, type GroupQueries } from './queries.js';
import { SpreadWatch } from './spread-watch.js';

export interface WatchStart {
  readonly revision: number;
  readonly compactRevision: number;
}

const retryMs = 200;

/** Feeds watchers from the local history while this group serves their keys, and from then on from their owners. */
export class RoutedFeed {
  readonly spread = new Map<Watcher, SpreadWatch>();

  constructor(
    private readonly feed: WatchFeed,
    private readonly queries: GroupQueries | undefined,
  ) {}

  /** The longest time for which an event has waited for another group. */
  get heldMs(): number {
    const nowMs = this.queries?.local.clock.now() ?? 0;
    return [...this.spread.values()].reduce(
      (found, { heldSinceMs = nowMs }) => Math.max(found, nowMs - heldSinceMs),
      0,
    );
  }

  add(watcher: Watcher): void {
    const spread = this.spread.get(watcher);
    if (spread === undefined) this.feed.add(watcher);
    else spread.resume();
  }

  delete(watcher: Watcher): void {
    this.feed.delete(watcher);
    this.spread.get(watcher)?.close();
    this.spread.delete(watcher);
  }

  readonly onMoved = (watcher: Watcher): void => {
    if (this.queries === undefined) return;
    this.spread.set(watcher, new SpreadWatch(this.queries, watcher));
    this.add(watcher);
  };

  /**
   * Closes the revision before the start of a watch in all of its groups (S19), however long that takes.
   * @param startRevision 0 for the next one
   * @returns undefined if the local state suffices
   */
  prepare(range: KeyRange, startRevision: number, signal: CancelSignal): Promise<WatchStart> | undefined {
    const { queries } = this;
    if (queries?.local.hasLanes !== true) return undefined;
    const { sharding, revision } = queries.local;
    if (startRevision <= revision + 1 && servesSince(sharding, range, startRevision || revision + 1))
      return undefined;
    return closeStart(queries, range, startRevision, signal);
  }

  /** Resolves when a key in one of the ranges may have changed after a revision, or when the signal aborts. */
  nextChange(ranges: readonly KeyRange[], revision: number, signal: CancelSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): true => {
        for (const watcher of watchers) this.delete(watcher);
        signal.removeEventListener('abort', wake);
        resolve();
        return true;
      };
      const watchers = ranges.map((range): Watcher => ({
        range,
        next: revision + 1,
        accepts: () => true,
        receive: wake,
        onCompacted: wake,
        onMoved: this.onMoved,
      }));
      for (const watcher of watchers) this.add(watcher);
      signal.addEventListener('abort', wake);
    });
  }
}

async function closeStart(
  queries: GroupQueries,
  range: KeyRange,
  startRevision: number,
  signal: CancelSignal,
): Promise<WatchStart> {
  const spans = [spanOf(range)];
  while (!signal.aborted) {
    try {
      const probes = await queries.askAll(spans, 0, { $case: 'probe', value: true }, signal);
      const [latest, named] = [highestRevision(probes), startRevision - 1];
      const isAhead = named > latest && (await queries.isReached(named, signal).catch(() => false));
      const revision = isAhead ? named : latest;
      if (probes.some((probe) => probe.revision < revision))
        await queries.askAll(spans, revision, { $case: 'probe', value: false }, signal);
      return {
        revision,
        compactRevision: Math.max(...probes.map(({ compactRevision = 0 }) => compactRevision)),
      };
    } catch {
      // A watch waits while one of its groups is down.
      await queries.local.clock.sleep(retryMs, signal);
    }
  }
  return { revision: 0, compactRevision: 0 };
}
