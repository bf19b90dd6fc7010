import type { CancelSignal } from '../../runtime/cancellation.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import { servesSince } from '../../state/shards/holdings.js';
import { spanOf } from '../../state/mvcc/spans.js';
import { WatchFeed, type Watcher, type WatchStart } from '../etcd/watch-feed.js';
import { highestRevision, type GroupQueries } from './queries.js';
import { SpreadWatch } from './spread-watch.js';
import { WatchCopies } from './watch-copies.js';

const retryMs = 200;

export interface RoutedWatcher extends Watcher {
  /** Called if this group lacks the changes from `next` on, after the feed has forgotten the watcher. Default: their owners feed it. */
  onMoved?(): void;
}

/** Feeds watchers from the local history while this group serves their keys, and from then on from their owners. */
export class RoutedFeed extends WatchFeed {
  /** The watchers that are not fed from the local history. */
  readonly #spread = new Map<Watcher, SpreadWatch>();
  readonly #copies: WatchCopies;
  #holdings: object | undefined;

  constructor(
    private readonly queries: GroupQueries,
    ...base: ConstructorParameters<typeof WatchFeed>
  ) {
    super(...base);
    this.#copies = new WatchCopies(
      this.settings.pageBytes,
      queries.local.clock,
      queries.local.options.memoryPlan,
    );
  }

  /** The longest time for which an event has waited for another group. */
  get heldMs(): number {
    const nowMs = this.queries.local.clock.now();
    return [...this.#spread.values()].reduce(
      (found, { heldSinceMs = nowMs }) => Math.max(found, nowMs - heldSinceMs),
      0,
    );
  }

  override add(watcher: RoutedWatcher): void {
    const spread = this.#spread.get(watcher);
    if (spread !== undefined) spread.resume();
    else if (servesSince(this.queries.local.sharding, watcher.range, watcher.next)) super.add(watcher);
    else this.#giveUp(watcher);
  }

  override delete(watcher: Watcher): void {
    super.delete(watcher);
    this.#spread.get(watcher)?.close();
    this.#spread.delete(watcher);
  }

  override deliversCopies(watcher: Watcher): boolean {
    return this.#spread.has(watcher);
  }

  /** Watchers of different groups stand at different revisions, so each gets its own report (S21). */
  override requestProgress<Each extends Watcher>(
    watchers: readonly Each[],
    report: (revision: number, only?: Each) => void,
  ): void {
    if (!watchers.some((watcher) => this.#spread.has(watcher))) {
      super.requestProgress(watchers, report);
      return;
    }
    for (const watcher of watchers) {
      const reportOwn = (revision: number): void => report(revision, watcher);
      if (!this.#spread.has(watcher)) super.requestProgress([watcher], reportOwn);
      // That request can find that the keys have left.
      this.#spread.get(watcher)?.requestProgress(reportOwn);
    }
  }

  /** No watcher may get beyond the revision at which its keys left (S17). */
  protected override beforeRead(): void {
    const { sharding } = this.queries.local;
    if (sharding?.holdings === this.#holdings) return;
    this.#holdings = sharding?.holdings;
    for (const watcher of this.watchers()) {
      const next = this.positionOf(watcher);
      if (servesSince(sharding, watcher.range, next)) continue;
      watcher.next = next;
      this.#giveUp(watcher);
    }
  }

  protected override serves(range: KeyRange, revision: number): boolean {
    return servesSince(this.queries.local.sharding, range, revision);
  }

  #giveUp(watcher: RoutedWatcher): void {
    super.delete(watcher);
    if (watcher.onMoved !== undefined) watcher.onMoved();
    else {
      this.#spread.set(watcher, new SpreadWatch(this.queries, watcher, this.#copies));
      this.add(watcher);
    }
  }

  /**
   * Closes the revision before the start of a watch in all of its groups (S19), however long that takes.
   * @param startRevision 0 for the next one
   * @returns undefined if the local state suffices
   */
  override prepare(
    range: KeyRange,
    startRevision: number,
    signal: CancelSignal,
  ): Promise<WatchStart> | undefined {
    const { queries } = this;
    if (!queries.local.hasLanes) return undefined;
    const { sharding, revision } = queries.local;
    if (startRevision <= revision + 1 && servesSince(sharding, range, startRevision || revision + 1))
      return undefined;
    return closeStart(queries, range, startRevision, signal);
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
