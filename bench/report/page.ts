import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format } from 'oxfmt';
import { oneKeyLoads, type UnaryLoad } from '../plan.js';
import type { Results, Sample, SystemResults } from '../results.js';
import { median, type Summary } from '../statistics.js';
import { etcdApiName } from '../systems/select.js';
import { isPaced, type FreshLoad } from '../workloads.js';
import { chartTitle, drawChart, type ChartGroup } from './chart.js';
import { figureOf, loadsIn, ratioOf, samplesOf, type Figure } from './rates.js';
import { describeRun } from './summary.js';
import { failedIn, missing, ratioCell, whole } from './tables.js';

const begin = '<!-- results: written by make bench -->';
const end = '<!-- end of results -->';

type Compared = readonly [synod: SystemResults | undefined, etcd: SystemResults | undefined];

/** Synod through the etcd API if that was measured, and the last etcd, which is the pinned one in a full run. */
const comparedIn = ({ systems }: Results): Compared => [
  systems.find(({ name }) => name === etcdApiName) ?? systems.find(({ kind }) => kind === 'synod'),
  systems.findLast(({ kind }) => kind === 'etcd'),
];

interface Row {
  readonly load: FreshLoad | UnaryLoad;
  readonly synod: readonly Sample[];
  readonly etcd: readonly Sample[];
  readonly ratio: Summary | undefined;
}

function rowsOf(results: Results): readonly Row[] {
  const compared = comparedIn(results);
  return [...loadsIn(results).filter((load) => load.kind === 'fresh'), ...oneKeyLoads]
    .map((load) => {
      const [synod = [], etcd = []] = compared.map((system) => system && samplesOf(system, load));
      return { load, synod, etcd, ratio: isPaced(load.operation) ? undefined : ratioOf(synod, etcd) };
    })
    .filter(({ synod }) => synod.length > 0);
}

function describeRequest(load: Row['load']): string {
  if (load.kind === 'fresh') return load.title;
  const { operation, valueBytes, inFlight } = load;
  const size = valueBytes < 1024 ? `${valueBytes} B` : `${valueBytes / 1024} KiB`;
  return `${operation}, ${size}, ${inFlight} in flight`;
}

const isLoss = ({ ratio }: Row): boolean => ratio !== undefined && ratio.median < 1;

/** The figures of Synod and etcd, in bold if Synod's is a higher cost. */
function pairCell({ synod, etcd }: Row, figure: Figure): string {
  const values = [figureOf(synod, figure), figureOf(etcd, figure)];
  const [own = 0, other = Infinity] = values;
  if (values.every((value) => value === undefined || value === 0)) return missing;
  const text = values
    .map((value) => (value === undefined ? missing : value < 100 ? value.toFixed(1) : whole(value)))
    .join(' / ');
  return figure !== 'perSecond' && own > other ? `**${text}**` : text;
}

function tableOf(rows: readonly Row[]): string {
  const cellsOf = (row: Row) => [
    `${row.load.kind === 'fresh' ? '' : 'one key: '}${describeRequest(row.load)}`,
    isPaced(row.load.operation) ? missing : pairCell(row, 'perSecond'),
    isLoss(row) ? `**${ratioCell(row.ratio)}**` : ratioCell(row.ratio),
    pairCell(row, 'p99Ms'),
    pairCell(row, 'cpuMicroseconds'),
  ];
  const head = ['work', 'per second', 'ratio', 'p99, ms', 'CPU time for each, µs'];
  const rule = head.map((_, column) => (column === 0 ? '---' : '---:'));
  return [head, rule, ...rows.map(cellsOf)].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

/** The sentences below the table, one on each line. */
function remarksOf(results: Results, rows: readonly Row[]): string {
  const compared = comparedIn(results);
  const both = (subject: string, valuesOf: (system: SystemResults) => readonly number[], unit: string) => {
    const [synod = [], etcd = []] = compared.map((system) => system && valuesOf(system));
    if (synod.length === 0 || etcd.length === 0) return [];
    return [
      `${subject} ${whole(median(synod))} ${unit} with Synod and ${whole(median(etcd))} ${unit} with etcd.`,
    ];
  };
  const [synodFailed, etcdFailed] = [
    failedIn(rows.flatMap(({ synod }) => synod)),
    failedIn(rows.flatMap(({ etcd }) => etcd)),
  ];
  return [
    'Figures are medians of the rounds, as Synod / etcd, and bold where etcd is better. The ratio of the rates has the lowest and highest round in parentheses and as a line in the chart.',
    `Synod is slower in ${rows.filter(isLoss).length} of the ${rows.filter(({ ratio }) => ratio !== undefined).length} rows with a rate.`,
    synodFailed + etcdFailed === 0
      ? 'No request failed.'
      : `Failed requests, which the rates exclude: ${whole(synodFailed)} with Synod and ${whole(etcdFailed)} with etcd.`,
    ...both('After `kill -9` of the leader, writes pause for', ({ pausesMs }) => pausesMs, 'ms'),
    ...both(
      'The peak memory of the three servers together is',
      ({ peakBytes }) => peakBytes.map((bytes) => bytes / 2 ** 20),
      'MiB',
    ),
  ].join('\n');
}

/** The rows of the page that have a ratio, grouped by the kind of load. */
export function chartGroupsOf(results: Results): readonly ChartGroup[] {
  const barsOf = (kind: Row['load']['kind']) =>
    rowsOf(results).flatMap(({ load, ratio }) =>
      load.kind === kind && ratio !== undefined ? [{ label: describeRequest(load), ratio }] : [],
    );
  return [
    {
      title: "Distinct keys, etcd's Go client, fresh cluster",
      bars: barsOf('fresh'),
    },
    { title: 'One key, h2load, after a warm-up', bars: barsOf('unary') },
  ].filter(({ bars }) => bars.length > 0);
}

/** Replaces the results in the text of a page, and keeps the rest. */
export function withResults(page: string, results: Results): string {
  const [from, to] = [page.indexOf(begin), page.indexOf(end)];
  if (from < 0 || to < from) throw new Error(`the page has no lines ${begin} and ${end}`);
  const rows = rowsOf(results);
  const content = [
    begin,
    `![${chartTitle}](performance.svg)`,
    tableOf(rows),
    remarksOf(results, rows),
    describeRun(results),
    `The command was \`make bench ARGS='${results.arguments.join(' ')}'\`. [performance.json](performance.json) has the full results.`,
  ];
  return `${page.slice(0, from)}${content.join('\n\n')}\n\n${page.slice(to)}`;
}

/** Writes performance.json and performance.svg, and updates performance.md. */
export async function writePage(directory: string, results: Results): Promise<void> {
  const path = (extension: string) => join(directory, `performance.${extension}`);
  // `make lint` checks the format of this file.
  const { code } = await format(path('json'), JSON.stringify(results), { printWidth: 110 });
  writeFileSync(path('json'), code);
  writeFileSync(path('svg'), drawChart(chartGroupsOf(results)));
  writeFileSync(path('md'), withResults(readFileSync(path('md'), 'utf8'), results));
}
