/** Upper bounds of the buckets for durations. */
export const durationBoundsMs: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000,
];

/** Counts values in fixed buckets. Recording allocates nothing. */
export class Histogram {
  /** Number of values in each bucket alone. The last bucket has those above all bounds. */
  readonly counts: Float64Array;
  sum = 0;

  /** @param bounds the largest value of each bucket, ascending */
  constructor(readonly bounds: readonly number[] = durationBoundsMs) {
    this.counts = new Float64Array(bounds.length + 1);
  }

  record(value: number): void {
    const { bounds, counts } = this;
    let bucket = 0;
    while (bucket < bounds.length && value > (bounds[bucket] ?? Infinity)) bucket += 1;
    counts[bucket] = (counts[bucket] ?? 0) + 1;
    this.sum += value;
  }
}

/**
 * Estimates a quantile by linear interpolation within its bucket, as Prometheus does. Undefined without values.
 * @param counts as in `Histogram`, or the difference of two readings
 */
export function quantile(
  fraction: number,
  counts: readonly number[],
  bounds = durationBoundsMs,
): number | undefined {
  let rank = fraction * counts.reduce((sum, count) => sum + count, 0);
  for (const [bucket, count] of counts.entries()) {
    const lower = bounds[bucket - 1] ?? 0;
    if (count > 0 && rank <= count) return lower + (((bounds[bucket] ?? lower) - lower) * rank) / count;
    rank -= count;
  }
  return undefined;
}
