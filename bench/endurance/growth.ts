import { median } from '../statistics.js';
import type { Resources } from '../systems/usage.js';

/** The clients must complete each of these in the windows that are compared, or the result would say nothing. */
const activities = ['updates', 'compactions', 'leases', 'watches', 'connections'] as const;
const countNames = [...activities, 'timeouts', 'elections'] as const;
export type Counts = Record<(typeof countNames)[number], number>;

export const noCounts = (): Counts => ({
  updates: 0,
  compactions: 0,
  leases: 0,
  watches: 0,
  connections: 0,
  timeouts: 0,
  elections: 0,
});

export interface Window {
  readonly endMinutes: number;
  /** A series for each replica. */
  readonly samples: readonly (readonly Resources[])[];
  readonly counts: Counts;
}

export const windowCount = 12;
const warmUpWindows = 3;

interface Measure {
  readonly title: string;
  readonly of: (resources: Resources) => number;
  /** The highest value that is still noise, given the early one. */
  readonly limitOf: (early: number) => number;
}

const measures: readonly Measure[] = [
  { title: 'anonymous MiB', of: (used) => used.anonymousBytes / 2 ** 20, limitOf: (early) => 1.1 * early },
  { title: 'descriptors', of: (used) => used.descriptors, limitOf: (early) => early + 4 },
  // The number of log segments follows the cycle of commits.
  { title: 'data files', of: (used) => used.files, limitOf: (early) => early + 2 },
  { title: 'MiB of files', of: (used) => used.fileBytes / 2 ** 20, limitOf: (early) => 1.1 * early },
];

const mediansOf = ({ samples }: Window, measure: Measure): number[] =>
  samples.map((series) => median(series.map(measure.of)));

const listed = (values: readonly number[]): string => values.map((value) => value.toFixed(0)).join('/');

const titles = ['minute', ...measures.map(({ title }) => title), ...countNames];
export const headOfTable = titles.join('  ');

export function lineOf(window: Window): string {
  const cells = [
    window.endMinutes.toFixed(1),
    ...measures.map((measure) => listed(mediansOf(window, measure))),
    ...countNames.map((name) => String(window.counts[name])),
  ];
  return cells.map((cell, column) => cell.padStart(titles[column]?.length ?? 0)).join('  ');
}

function growthOf(measure: Measure, early: Window, last: Window): string[] {
  // Replicas are paired by rank, because a leader needs more than a follower, and the leader can change.
  const ranked = (window: Window): number[] => mediansOf(window, measure).sort((left, right) => left - right);
  const before = ranked(early);
  const after = ranked(last);
  const hasGrown = after.some((value, rank) => value > measure.limitOf(before[rank] ?? 0));
  return hasGrown ? [`growth of ${measure.title}: from ${listed(before)} to ${listed(after)}`] : [];
}

/** Compares the first window after the warm-up with the last one. */
export function faultsOf(windows: readonly Window[]): string[] {
  const early = windows[warmUpWindows];
  const last = windows.at(-1);
  if (early === undefined || last === undefined) throw new RangeError('too few windows');
  const missing = activities.filter((name) => early.counts[name] === 0 || last.counts[name] === 0);
  return [
    ...measures.flatMap((measure) => growthOf(measure, early, last)),
    ...missing.map((name) => `no ${name} in a window that is compared`),
  ];
}
