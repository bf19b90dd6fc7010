/** The middle of the values, or the mean of the two in the middle. */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((left, right) => left - right);
  const middle = sorted.length / 2;
  const [low, high] = [sorted[Math.ceil(middle) - 1], sorted[Math.floor(middle)]];
  if (low === undefined || high === undefined) throw new RangeError('no values');
  return (low + high) / 2;
}

/** The smallest value that is not exceeded by the given share of the values, or null if there are none. */
export const percentile = (values: readonly number[], share: number): number | null =>
  Float64Array.from(values).sort()[Math.ceil(share * values.length) - 1] ?? null;

export interface Summary {
  readonly median: number;
  readonly lowest: number;
  readonly highest: number;
}

export const summarize = (values: readonly number[]): Summary => ({
  median: median(values),
  lowest: Math.min(...values),
  highest: Math.max(...values),
});
