/**
 * The starts of the calls whose request ids are forgotten, as a few periods that cover them all. The latest start alone would be enough
 * for safety. But a client and a replica whose clocks were a year ahead would then get all other calls refused for a year.
 */

/** In milliseconds since 1970, with both ends. */
export interface Period {
  readonly fromMs: number;
  readonly throughMs: number;
}

/** Ascending, and without overlaps. */
export type Periods = readonly Period[];

/** Part of the state version. */
export const periodsLimit = 8;

/**
 * Stands for the ids that were lost with another cluster, until a replica has said when that had ended. It lies after all starts, so that
 * it absorbs no other period.
 */
export const undatedLoss: Period = { fromMs: Number.MAX_SAFE_INTEGER, throughMs: Number.MAX_SAFE_INTEGER };

export const isUndated = ({ throughMs }: Period): boolean => throughMs === undatedLoss.throughMs;

export const covers = (periods: Periods, timeMs: number): boolean =>
  periods.some(({ fromMs, throughMs }) => fromMs <= timeMs && timeMs <= throughMs);

/** Covers the periods of both. Beyond the limit, the shortest gaps are closed. */
export function unionOf(one: Periods, other: Periods): Periods {
  const sorted = [...one, ...other].sort((first, second) => first.fromMs - second.fromMs);
  let endMs = -Infinity;
  const steps = sorted.map(({ fromMs, throughMs }) => {
    const gapMs = fromMs - endMs;
    endMs = Math.max(endMs, throughMs);
    return { fromMs, throughMs: endMs, gapMs };
  });
  const gaps = steps.filter(({ gapMs }) => gapMs > 0);
  const kept = new Set(gaps.sort((first, second) => second.gapMs - first.gapMs).slice(0, periodsLimit));
  const periods: Period[] = [];
  for (const step of steps) {
    const fromMs = kept.has(step) ? step.fromMs : (periods.pop() ?? step).fromMs;
    periods.push({ fromMs, throughMs: step.throughMs });
  }
  return periods;
}
