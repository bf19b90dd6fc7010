import type { History, HistoryEntry } from '../history/history.js';
import type { Violation } from '../linearizable/linearizable.js';

export interface Interval {
  readonly fromMs: number;
  readonly toMs: number;
}

/** A fault, or what clients observed of one. */
export interface Disturbance extends Interval {
  readonly text: string;
}

const shortestPauseMs = 200;

export const intervalOf = ({ calledAt, end }: HistoryEntry): Interval => ({
  fromMs: calledAt,
  toMs: end.kind === 'answered' ? end.at : (end.gaveUpAt ?? Infinity),
});

/**
 * Selects the calls to draw, in the order of their start: the last `count` before the impossible answer, the last `count` of the legal
 * order, and as many that were concurrent with it.
 */
export function callsAround(onKey: History, { culprit, prefix }: Violation, count: number): HistoryEntry[] {
  const known = onKey
    .filter(({ calledAt }) => calledAt <= intervalOf(culprit).toMs)
    .sort((one, other) => one.calledAt - other.calledAt);
  const concurrent = known.filter(({ end }) => end.kind === 'answered' && end.at >= culprit.calledAt);
  const near = new Set([culprit, ...[known, prefix, concurrent].flatMap((calls) => calls.slice(-count))]);
  return known.filter((entry) => near.has(entry));
}

/**
 * Places intervals on an axis from 0 to 100 on which all starts and ends are equally far apart. Intervals that touch overlap, as in
 * the checker.
 */
export function axisOf(
  intervals: readonly Interval[],
): (interval: Interval) => { left: number; width: number } {
  const times = [...new Set(intervals.flatMap(({ fromMs, toMs }) => [fromMs, toMs]))].sort(
    (one, other) => one - other,
  );
  const unit = 100 / times.length;
  return ({ fromMs, toMs }) => {
    const [start, end] = [times.indexOf(fromMs), times.indexOf(toMs)];
    return { left: (start + 0.25) * unit, width: (end - start + 0.5) * unit };
  };
}

/** Finds the times in which calls waited and none was answered, on any key. A client observes no more of a fault. */
export function pausesIn(history: History): Disturbance[] {
  const moments = history
    .filter((entry) => Number.isFinite(intervalOf(entry).toMs))
    .flatMap((entry) => [
      { atMs: entry.calledAt, change: 1, isAnswer: false },
      { atMs: intervalOf(entry).toMs, change: -1, isAnswer: entry.end.kind === 'answered' },
    ])
    .sort((one, other) => one.atMs - other.atMs);
  const pauses: Disturbance[] = [];
  let [waiting, fromMs] = [0, 0];
  for (const { atMs, change, isAnswer } of moments) {
    if (waiting === 0) fromMs = atMs;
    waiting += change;
    if (!isAnswer && waiting > 0) continue;
    const text = `The cluster does not respond for ${Math.round(atMs - fromMs)} ms.`;
    if (atMs - fromMs >= shortestPauseMs) pauses.push({ fromMs, toMs: atMs, text });
    fromMs = atMs;
  }
  return pauses;
}
