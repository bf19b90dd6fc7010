import type { Measured } from './load/slices.js';
import { median } from './statistics.js';
import type { Memory } from './systems/usage.js';
import type { Row } from './workloads.js';

/** What one round has measured for one row and one system. */
export type Sample = Measured & Memory;

/** The results of one system. Each list has an entry for each round. */
export interface Results {
  readonly name: string;
  readonly samples: Map<Row, Sample[]>;
  readonly pausesMs: number[];
}

type Figure = (samples: readonly Sample[]) => number;

const total = (samples: readonly Sample[], field: keyof Sample): number =>
  samples.reduce((sum, sample) => sum + sample[field], 0);

const perSecond: Figure = (samples) => total(samples, 'operations') / total(samples, 'seconds');
const cpuMicroseconds: Figure = (samples) =>
  (1e6 * total(samples, 'cpuSeconds')) / total(samples, 'operations');
const p99Ms: Figure = (samples) => median(samples.map((sample) => sample.p99Ms));
const anonymousMiB: Figure = (samples) => median(samples.map((sample) => sample.anonymousBytes)) / 2 ** 20;
const mappedMiB: Figure = (samples) => median(samples.map((sample) => sample.mappedBytes)) / 2 ** 20;

const formatted = (value: number): string =>
  value < 100 ? value.toFixed(1) : Math.round(value).toLocaleString('en-US');
const marked = (text: string, isWorse: boolean): string => (isWorse ? `**${text}**` : text);

function cellsOf({ title, load }: Row, own: readonly Sample[], other: readonly Sample[]): string[] {
  const both = (figure: Figure): string => `${formatted(figure(own))} / ${formatted(figure(other))}`;
  const cost = (figure: Figure): string => marked(both(figure), figure(own) > figure(other));
  const ratio = perSecond(own) / perSecond(other);
  const ofRounds = own.map((sample, round) => perSecond([sample]) / perSecond(other.slice(round, round + 1)));
  const range =
    own.length === 1 ? '' : ` (${Math.min(...ofRounds).toFixed(2)}–${Math.max(...ofRounds).toFixed(2)})`;
  const rates = [both(perSecond), marked(ratio.toFixed(2), ratio < 1) + range];
  return [
    title,
    ...(load.isPaced === true ? ['–', '–'] : rates),
    cost(cpuMicroseconds),
    load.workload === 'idle' ? '–' : cost(p99Ms),
    cost(anonymousMiB),
    cost(mappedMiB),
  ];
}

/** Pads the cells, so that the Markdown can be read in a terminal too. */
function tableOf(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const widthOf = (column: number): number =>
    Math.max(...[head, ...rows].map((cells) => cells[column]?.length ?? 0));
  const padded = (cell: string, column: number): string =>
    column === 0 ? cell.padEnd(widthOf(0)) : cell.padStart(widthOf(column));
  const rule = head.map((_, column) => (column === 0 ? '-' : ':').padStart(widthOf(column), '-'));
  return [head, rule, ...rows].map((cells) => `| ${cells.map(padded).join(' | ')} |`).join('\n');
}

export function reportOf(own: Results, other: Results): string {
  const head = [
    'Operation',
    'Per second',
    'Ratio (rounds)',
    'CPU time, µs',
    'p99, ms',
    'Anonymous, MiB',
    'Mapped, MiB',
  ];
  const rows = [...own.samples].map(([row, samples]) => cellsOf(row, samples, other.samples.get(row) ?? []));
  const pauseOf = ({ name, pausesMs }: Results): string => `${formatted(median(pausesMs))} ms with ${name}`;
  const paragraphs = [
    `Figures are ${own.name} / ${other.name}, and bold where ${other.name} is better.`,
    tableOf(head, rows),
  ];
  if (own.pausesMs.length > 0)
    paragraphs.push(
      `After \`kill -9\` of the leader, writes pause for ${pauseOf(own)} and ${pauseOf(other)}.`,
    );
  return paragraphs.join('\n\n');
}

const begin = '<!-- results: written by make bench -->';
const end = '<!-- end of results -->';

/** Replaces the results in the text of a page, and keeps the rest. */
export function withReport(page: string, report: string): string {
  const from = page.indexOf(begin);
  const to = page.indexOf(end);
  if (from < 0 || to < from) throw new Error(`the page has no lines ${begin} and ${end}`);
  return `${page.slice(0, from)}${begin}\n\n${report}\n\n${page.slice(to)}`;
}
