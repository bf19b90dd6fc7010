import { counterGroups, missedCoverage, missingActivity, requiredCounters } from '../../sim/coverage.js';
import { defaultOperations, defaultReplicas } from '../../sim/defaults.js';
import { occurrenceOf, type Totals } from '../../sim/totals.js';
import { exitCodes, type ExitCode } from '../errors.js';
import { formatLongDuration } from '../format.js';
import { joinLines } from '../layout.js';
import type { SeedFailure } from './failure.js';
import type { SimulationSize } from './plan.js';

type Row = readonly [name: string, count: string, share: string];

/** Formats totals: for each event the count and the share of seeds in which it occurred. */
function totalsTable(sums: Totals): string {
  const groups = [
    ...counterGroups.map(({ title, counters: names }) => ({ title, rows: rowsOf(sums, names) })),
    { title: 'events logged by servers', rows: rowsOf(sums, otherNames(sums)) },
  ].filter(({ rows }) => rows.length > 0);
  const rows = groups.flatMap((group) => group.rows);
  const width = (column: 0 | 1 | 2) => Math.max(0, ...rows.map((row) => row[column].length));
  const [nameWidth, countWidth, shareWidth] = [width(0), width(1), width(2)];
  const lines = groups.flatMap(({ title, rows: own }) => [
    title,
    ...own.map(
      ([name, count, share]) =>
        `  ${name.padEnd(nameWidth)}  ${count.padStart(countWidth)}  in ${share.padStart(shareWidth)} of the seeds`,
    ),
  ]);
  return joinLines([...headLines(sums), ...lines]);
}

function headLines({ engine, seeds, passed, deadEnds, failed, steps, ...rest }: Totals): string[] {
  const { begun, finished } = rest.operations;
  const dead = deadEnds === 0 ? '' : `, ${deadEnds} dead ends`;
  return [
    `${engine}: ${seeds} seeds, ${passed} passed${dead}, ${failed.length} failed`,
    `${formatLongDuration(rest.simulatedMs)} simulated in ${steps} steps; ` +
      `${percent(finished, begun)} of the operations in passed seeds finished`,
  ];
}

/** Rows for events that occurred, and for events that the engine should cover. */
const rowsOf = (sums: Totals, names: readonly string[]): Row[] =>
  names.flatMap((name): Row[] => {
    const { count, seeds } = occurrenceOf(sums, name);
    if (count === 0 && !requiredCounters(sums.engine).includes(name)) return [];
    return [[name, String(count), percent(seeds, sums.seeds)]];
  });

/** Names of events that belong to no group. */
function otherNames({ happened }: Totals): string[] {
  const grouped = new Set(counterGroups.flatMap(({ counters: names }) => names));
  return Object.keys(happened)
    .filter((name) => !grouped.has(name))
    .sort();
}

const percent = (part: number, whole: number): string =>
  whole === 0 ? 'none' : `${((100 * part) / whole).toFixed(1)} %`;

/** The result of one engine, as printed with `--json`. */
export interface EngineReport extends Totals {
  /** Null for recorded parts, which have only the totals. */
  readonly failures: readonly SeedFailure[] | null;
  /** Insufficient coverage: events that occurred too rarely. */
  readonly missed: readonly string[];
}

/** @param wasInterrupted whether Ctrl-C ended the run early */
export function engineReport(
  totals: Totals,
  failures: readonly SeedFailure[] | null,
  size: SimulationSize,
  wasInterrupted: boolean,
): EngineReport {
  // A failed seed ends early, and an interrupted run is incomplete.
  const checksCoverage = !wasInterrupted && size.steps === undefined && totals.failed.length === 0;
  const isDefault =
    size.groups === undefined &&
    size.archive !== true &&
    size.replicas === defaultReplicas &&
    size.operations === defaultOperations;
  const missed = checksCoverage
    ? [...missingActivity(totals), ...(isDefault ? missedCoverage(totals) : [])]
    : [];
  return { ...totals, failures, missed };
}

export function engineText(report: EngineReport): string {
  const { missed } = report;
  const lines = missed.length === 0 ? [] : ['insufficient coverage:', ...missed.map((line) => `  ${line}`)];
  return totalsTable(report) + joinLines(lines);
}

export function exitCodeOf(reports: readonly EngineReport[]): ExitCode {
  if (reports.some(({ failed }) => failed.length > 0)) return exitCodes.violated;
  return reports.some(({ missed }) => missed.length > 0) ? exitCodes.noVerdict : exitCodes.done;
}
