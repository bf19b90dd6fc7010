import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import { summaryLoads, type FreshLoad, type UnaryLoad } from '../plan.js';
import type { Results, Sample, SystemResults } from '../results.js';
import { median, type Summary } from '../statistics.js';
import { etcdApiName } from '../systems/select.js';
import { chartTitle, drawChart, type ChartGroup } from './chart.js';
import { loadsIn, rateOf, ratioOf, samplesOf } from './rates.js';
import { describeRun } from './summary.js';
import { failedIn, medianCell, missing, ratioCell, whole } from './tables.js';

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

const keysIn = (results: Results): number =>
  loadsIn(results).find((load) => load.kind === 'fresh')?.keys ?? 0;

function rowsOf(results: Results): readonly Row[] {
  const compared = comparedIn(results);
  return summaryLoads(keysIn(results))
    .map((load) => {
      const [synod = [], etcd = []] = compared.map((system) => system && samplesOf(system, load));
      return { load, synod, etcd, ratio: ratioOf(synod, etcd) };
    })
    .filter(({ synod }) => synod.length > 0);
}

function describeRequest({ kind, operation, valueBytes, inFlight }: Row['load']): string {
  const name = kind === 'fresh' && operation === 'txn' ? 'update' : operation;
  const size = valueBytes < 1024 ? `${valueBytes} B` : `${valueBytes / 1024} KiB`;
  return `${name}, ${size}, ${inFlight} in flight`;
}

const isLoss = ({ ratio }: Row): boolean => ratio !== undefined && ratio.median < 1;

function tableOf(rows: readonly Row[]): string {
  const rate = (samples: readonly Sample[]) => (samples.length === 0 ? missing : whole(rateOf(samples) ?? 0));
  const p99 = (samples: readonly Sample[]) => medianCell(samples, ({ p99Ms }) => p99Ms, 1);
  const cellsOf = (row: Row) => [
    row.load.kind === 'fresh' ? 'distinct keys' : 'one key',
    describeRequest(row.load),
    ...[row.synod, row.etcd].map(rate),
    isLoss(row) ? `**${ratioCell(row.ratio)}**` : ratioCell(row.ratio),
    ...[row.synod, row.etcd].map(p99),
  ];
  const head = ['load', 'request', 'Synod, req/s', 'etcd, req/s', 'ratio', 'Synod p99, ms', 'etcd p99, ms'];
  const rule = head.map((_, column) => (column < 2 ? '---' : '---:'));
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
    'Figures are medians of the rounds. The ratio is Synod / etcd, with the lowest and highest round in parentheses and as a line in the chart.',
    `Synod is slower in ${rows.filter(isLoss).length} of the ${rows.length} rows, shown in bold.`,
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
      title: `${whole(keysIn(results))} distinct keys, etcd's Go client, fresh cluster`,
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
  const style = { ...(await resolveConfig(path('json'))), parser: 'json' };
  writeFileSync(path('json'), await format(JSON.stringify(results), style));
  writeFileSync(path('svg'), drawChart(chartGroupsOf(results)));
  writeFileSync(path('md'), withResults(readFileSync(path('md'), 'utf8'), results));
}
