/** What the clients of a load saw. */
export interface Seen {
  readonly answered: number;
  /** Calls that ended with an error. */
  readonly failed: number;
  readonly seconds: number;
  readonly meanMs: number;
  readonly p99Ms?: number | null;
  readonly worstMs: number;
}

/** Loads that ran side by side, as one. Percentiles cannot be combined, so the result has none. */
export function combine(loads: readonly Seen[]): Seen {
  const sum = (of: (seen: Seen) => number) => loads.reduce((total, seen) => total + of(seen), 0);
  const answered = sum((seen) => seen.answered);
  return {
    answered,
    failed: sum((seen) => seen.failed),
    seconds: Math.max(...loads.map(({ seconds }) => seconds)),
    meanMs: answered === 0 ? 0 : sum((seen) => seen.meanMs * seen.answered) / answered,
    worstMs: Math.max(...loads.map(({ worstMs }) => worstMs)),
  };
}
