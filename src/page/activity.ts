import type { ActivitySample } from '../../gen/synod/inspect/v1/inspect.js';
import { durationBoundsMs, quantile } from '../runtime/histogram.js';
import type { PlotPoint } from './protocol.js';

export const keptSeconds = 300;

export const currentSecond = (): number => Math.floor(Date.now() / 1000);

type Totals = Pick<ActivitySample, 'reads' | 'writes'> & { readonly writeDurations: readonly number[] };

/** The operations of one replica in each of the last seconds, so that a page shows the time before it was opened. */
export class ActivityRecord {
  #samples: readonly ActivitySample[] = [];
  #before: Totals = { reads: 0, writes: 0, writeDurations: [] };

  /** Ends a second. @param totals since the start */
  add(second: number, totals: Totals): void {
    if (this.#samples.at(-1)?.second === second) return;
    const before = this.#before;
    this.#before = totals;
    const writeDurations = totals.writeDurations.map(
      (count, bucket) => count - (before.writeDurations[bucket] ?? 0),
    );
    const sample = {
      second,
      reads: totals.reads - before.reads,
      writes: totals.writes - before.writes,
      writeDurations,
    };
    this.#samples = [...this.#samples.slice(1 - keptSeconds), sample];
  }

  from(first: number): ActivitySample[] {
    return this.#samples.filter(({ second }) => second >= first);
  }
}

/** Adds up the samples of all replicas. Keeps those of replicas that have failed or restarted since. */
export class ClusterActivity {
  readonly #bySecond = new Map<number, Map<string, ActivitySample>>();

  add(replica: string, samples: readonly ActivitySample[], nowSecond: number): void {
    if (samples.length === 0) return;
    for (const sample of samples) {
      const known = this.#bySecond.get(sample.second) ?? new Map<string, ActivitySample>();
      this.#bySecond.set(sample.second, known.set(replica, sample));
    }
    for (const second of this.#bySecond.keys())
      if (Math.abs(second - nowSecond) > keptSeconds) this.#bySecond.delete(second);
  }

  /** Begins with the oldest sample. Later seconds without a sample had no operations. */
  points(first: number, last: number): PlotPoint[] {
    const points: PlotPoint[] = [];
    for (let second = Math.max(first, Math.min(...this.#bySecond.keys())); second <= last; second += 1) {
      const samples = [...(this.#bySecond.get(second)?.values() ?? [])];
      const sum = (of: (sample: ActivitySample) => number) =>
        samples.reduce((total, sample) => total + of(sample), 0);
      // A replica that refuses all writes does so fast, which is not a low latency.
      const counts = [...durationBoundsMs, Infinity].map((_, bucket) =>
        sum(({ writes, writeDurations }) => (writes === 0 ? 0 : (writeDurations[bucket] ?? 0))),
      );
      points.push({
        second,
        reads: sum(({ reads }) => reads),
        writes: sum(({ writes }) => writes),
        medianMs: quantile(0.5, counts) ?? null,
        p99Ms: quantile(0.99, counts) ?? null,
      });
    }
    return points;
  }
}
