import { describeLoad, type Load } from '../plan.js';
import type { Results, Sample } from '../results.js';
import { median, summarize, type Summary } from '../statistics.js';
import { baselineName } from '../systems/select.js';
import { isPaced } from '../workloads.js';
import { etcdSamplesOf, loadsIn, ratioOf, samplesOf, type Figure } from './rates.js';

export interface Table {
  readonly title: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

export const missing = '–';
export const whole = (value: number): string => value.toLocaleString('en-US', { maximumFractionDigits: 0 });

function withRange({ median: middle, lowest, highest }: Summary, format: (value: number) => string): string {
  return format(lowest) === format(highest)
    ? format(middle)
    : `${format(middle)} (${format(lowest)}–${format(highest)})`;
}

export const ratioCell = (ratio: Summary | undefined): string =>
  ratio === undefined ? missing : withRange(ratio, (value) => value.toFixed(2));

/** The median of one figure of the samples. */
function medianCell(
  samples: readonly Sample[],
  of: (sample: Sample) => number | null,
  digits: number,
): string {
  const values = samples.flatMap((sample) => of(sample) ?? []);
  return values.length === 0 ? missing : median(values).toFixed(digits);
}

export const failedIn = (samples: readonly Sample[]): number =>
  samples.reduce((sum, { failed }) => sum + failed, 0);

const rateCell = (samples: readonly Sample[]): string =>
  withRange(summarize(samples.map(({ perSecond }) => perSecond)), whole);

const latencyCell = (samples: readonly Sample[]): string =>
  [
    medianCell(samples, ({ meanMs }) => meanMs, 1),
    medianCell(samples, ({ p99Ms }) => p99Ms, 1),
    whole(Math.max(...samples.map(({ worstMs }) => worstMs))),
  ].join(' / ');

const costCell = (samples: readonly Sample[]): string =>
  [
    medianCell(samples, ({ cpuMicroseconds }) => cpuMicroseconds, 0),
    medianCell(samples, ({ syncs }) => syncs, 2),
    medianCell(samples, ({ segments }) => segments, 2),
  ].join(' / ');

const failedCell = (samples: readonly Sample[]): string =>
  failedIn(samples) === 0 ? missing : whole(failedIn(samples));

type Column = readonly [head: string, cell: (load: Load) => string];

const byLoad = (results: Results, title: string, columns: readonly Column[]): Table => ({
  title,
  head: ['', ...columns.map(([head]) => head)],
  rows: loadsIn(results).map((load) => [describeLoad(load), ...columns.map(([, cell]) => cell(load))]),
});

function perSystem(results: Results, title: string, cell: (samples: readonly Sample[]) => string): Table {
  const cellOf = (samples: readonly Sample[]) => (samples.length === 0 ? missing : cell(samples));
  return byLoad(
    results,
    title,
    results.systems.map((system) => [system.name, (load) => cellOf(samplesOf(system, load))]),
  );
}

function ratiosToEtcd(results: Results, figure: Figure, name: string): Table {
  const columns = results.systems
    .filter(({ kind }) => kind === 'synod')
    .map((system): Column => [
      system.name,
      (load) =>
        figure === 'perSecond' && isPaced(load.operation)
          ? missing
          : ratioCell(ratioOf(samplesOf(system, load), etcdSamplesOf(results, load), figure)),
    ]);
  return byLoad(results, `Ratio to the faster etcd, ${name}: of the medians (lowest–highest round)`, columns);
}

function ratiosToBaseline(results: Results): Table {
  const columns = results.systems.flatMap((system): readonly Column[] => {
    const baseline = results.systems.find(({ name }) => name === baselineName(system.name));
    if (baseline === undefined) return [];
    return [[system.name, (load) => ratioCell(ratioOf(samplesOf(system, load), samplesOf(baseline, load)))]];
  });
  return byLoad(results, 'Ratio to the baseline: of the medians (lowest–highest round)', columns);
}

function perCluster({ systems }: Results): Table {
  const cell = (values: readonly number[], unit: number) =>
    values.length === 0 ? missing : whole(median(values) / unit);
  return {
    title: 'Cluster: medians',
    head: ['', ...systems.map(({ name }) => name)],
    rows: [
      ['pause after kill -9 of the leader, ms', ...systems.map(({ pausesMs }) => cell(pausesMs, 1))],
      ['peak memory of all servers, MiB', ...systems.map(({ peakBytes }) => cell(peakBytes, 1 << 20))],
    ],
  };
}

/** The tables for a terminal, without empty rows and tables. */
export const tablesOf = (results: Results): readonly Table[] =>
  [
    perSystem(results, 'Requests per second: median (lowest–highest round)', rateCell),
    ratiosToEtcd(results, 'perSecond', 'rate'),
    ratiosToEtcd(results, 'cpuMicroseconds', 'CPU time'),
    ratiosToEtcd(results, 'p99Ms', 'p99 latency'),
    ratiosToEtcd(results, 'worstMs', 'longest wait'),
    ratiosToBaseline(results),
    perSystem(results, 'Latency in ms: mean / p99 / maximum', latencyCell),
    perSystem(
      results,
      'Cost per request on all servers: CPU time in µs / syncs / TCP segments between servers',
      costCell,
    ),
    perSystem(results, 'Failed requests in all rounds', failedCell),
    perCluster(results),
  ]
    .map((table) => ({
      ...table,
      rows: table.rows.filter(([, ...cells]) => cells.some((cell) => cell !== missing)),
    }))
    .filter(({ rows }) => rows.length > 0);

/** For a terminal. */
export function toText({ title, head, rows }: Table): string {
  const lines = [head, ...rows];
  const widths = head.map((_, column) => Math.max(...lines.map((cells) => cells[column]?.length ?? 0)));
  const format = (cells: readonly string[]) =>
    cells
      .map((cell, column) =>
        column === 0 ? cell.padEnd(widths[0] ?? 0) : cell.padStart(widths[column] ?? 0),
      )
      .join('  ')
      .trimEnd();
  return [title, ...lines.map(format)].join('\n');
}
