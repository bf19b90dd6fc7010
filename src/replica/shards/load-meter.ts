import type { Load, Sample } from '../../../gen/synod/group/v1/group.js';
import type { Assignment } from '../../../gen/synod/shard/v1/state.js';
import { compareKeys } from '../../state/mvcc/key-range.js';
import type { ReadView } from '../../state/reads/read-view.js';
import { highest, servesSince } from '../../state/shards/holdings.js';
import { mapOf } from '../../state/shards/map-versions.js';
import { middleOf, type Weighted } from '../../state/shards/middle.js';
import { partAt } from '../../state/shards/search.js';
import { keyRangeOf, partsIn } from '../../state/mvcc/spans.js';
import type { LocalGroup } from './local-group.js';

interface Size extends Load {
  readonly atMs: number;
  readonly tookMs: number;
  /** Changes with the content of the store. */
  readonly stamp: number | undefined;
}

/** Rates are means over this window. */
export const windowMs = { longest: 20_000, shortest: 5000 } as const;
const scans = { intervalMs: 5000, shareOfTime: 0.02 } as const;

/** Measures the shards of a group, at its leader. */
export class LoadMeter {
  #samples: (Sample & { readonly atMs: number })[] = [];
  #own: { readonly sharding?: object | undefined; readonly shards: Assignment[] } = { shards: [] };
  #sizes = new Map<string, Size>();
  /** Since when the samples cover the shards that were activated at each revision. */
  #servedMs = new Map<number, number>();

  constructor(
    private readonly local: LocalGroup,
    private readonly view: () => ReadView,
  ) {
    local.eachSecond.add(() => this.#tick());
  }

  add(sample: Sample): void {
    this.#samples.push({ ...sample, atMs: this.local.clock.now() });
  }

  loads(): Load[] {
    const { sharding, clock, copiedBytes } = this.local;
    const [{ shards, rules, moves }, nowMs] = [mapOf(sharding), clock.now()];
    const own = new Map(
      this.#shards.map((shard) => {
        const sinceMs = Math.max(
          nowMs - windowMs.longest,
          this.#servedMs.get(this.#activationOf(shard)) ?? nowMs,
        );
        return [shard, { sinceMs, requests: new Array<Weighted>() }];
      }),
    );
    for (const { atMs, requests, keys } of this.#samples) {
      for (const key of keys) {
        const found = own.get(partAt(shards, key));
        if (found !== undefined && atMs > found.sinceMs)
          found.requests.push({ key, weight: requests / keys.length });
      }
    }
    return [...own].flatMap(([shard, { sinceMs, requests }]) => {
      const size = this.#sizeOf(shard);
      const count = requests.reduce((sum, { weight }) => sum + weight, 0);
      return size === undefined
        ? []
        : {
            ...size,
            requestsPerSecond:
              nowMs - sinceMs < windowMs.shortest ? undefined : (1000 * count) / (nowMs - sinceMs),
            middleByRequests: middleOf(
              rules,
              requests.sort((one, other) => compareKeys(one.key, other.key)),
            ),
            copiedBytes: copiedBytes.get(moves.find(({ start }) => start === shard.start)?.number ?? 0),
          };
    });
  }

  #tick(): void {
    const { local } = this;
    const [nowMs, shards] = [local.clock.now(), local.isLeader ? this.#shards : []];
    this.#samples = this.#samples.filter(({ atMs }) => atMs > nowMs - windowMs.longest);
    this.#servedMs = new Map(
      shards
        .map((shard) => this.#activationOf(shard))
        .map((revision) => [revision, this.#servedMs.get(revision) ?? nowMs]),
    );
    const sizes = shards.flatMap((shard) => this.#sizeOf(shard) ?? []);
    this.#sizes = new Map(sizes.map((size) => [size.start, size]));
    const intervalMs = Math.max(
      scans.intervalMs,
      sizes.reduce((sum, { tookMs }) => sum + tookMs, 0) / scans.shareOfTime,
    );
    const due = shards.filter((shard) => {
      const size = this.#sizeOf(shard);
      return size === undefined || (size.stamp !== this.#stamp && nowMs - size.atMs >= intervalMs);
    });
    if (due.length > 0)
      local.tasks.start('measure the shards', async () => {
        for (const shard of due) await this.#scan(shard);
      });
  }

  async #scan({ start, end }: Assignment): Promise<void> {
    const { clock, sharding, options } = this.local;
    const [atMs, stamp] = [clock.now(), this.#stamp];
    const {
      keyCount: keys,
      bytes,
      marks,
    } = await this.view().sizeOf(keyRangeOf({ start, end }), () => options.closing.aborted);
    const middleByBytes = middleOf(mapOf(sharding).rules, marks);
    this.#sizes.set(start, {
      start,
      end,
      keys,
      bytes,
      middleByBytes,
      atMs,
      stamp,
      tookMs: clock.now() - atMs,
    });
    await clock.sleep(0);
  }

  #sizeOf({ start, end }: Assignment): Size | undefined {
    const size = this.#sizes.get(start);
    return size?.end === end ? size : undefined;
  }

  #activationOf(shard: Assignment): number {
    return highest(partsIn(this.local.sharding?.holdings ?? [], shard), 'activatedAt');
  }

  get #stamp(): number | undefined {
    return this.local.options.state.versions.sum.first;
  }

  get #shards(): Assignment[] {
    const { sharding, number } = this.local;
    if (this.#own.sharding !== sharding) {
      const isOwn = (shard: Assignment): boolean =>
        shard.group === number && servesSince(sharding, keyRangeOf(shard), Infinity);
      this.#own = { sharding, shards: mapOf(sharding).shards.filter(isOwn) };
    }
    return this.#own.shards;
  }
}
