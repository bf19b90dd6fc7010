import type { Measured } from './load/slices.js';
import { median, summarize } from './statistics.js';
import type { Memory } from './systems/usage.js';
import type { Row } from './workloads.js';

/** What one pass has measured for one row and one system. */
export type Sample = Omit<Measured, 'p50Ms'> & Memory;

export interface Results {
  readonly name: string;
  /** An entry for each pass. */
  readonly samples: Map<Row, Sample[]>;
  /** By election timeout, an entry for each kill. */
  readonly pausesMs: Map<number, number[]>;
  /** By the title of the operation. */
  readonly bulkSeconds: Map<string, number>;
  /** Figures that a part has formatted itself, by the heading of their table and then by the title of their row. */
  readonly tables: Map<string, Map<string, string>>;
}

export const noResults = (): Omit<Results, 'name'> => ({
  samples: new Map(),
  pausesMs: new Map(),
  bulkSeconds: new Map(),
  tables: new Map(),
});

export function addCell({ tables }: Results, heading: string, title: string, cell: string): void {
  tables.set(heading, new Map([...(tables.get(heading) ?? []), [title, cell]]));
}

type Figure = (samples: readonly Sample[]) => number;

const total = (samples: readonly Sample[], field: keyof Sample): number =>
  samples.reduce((sum, sample) => sum + sample[field], 0);

const perSecond: Figure = (samples) => total(samples, 'operations') / total(samples, 'seconds');
const microsecondsOf =
  (field: keyof Sample): Figure =>
  (samples) =>
    (1e6 * total(samples, field)) / total(samples, 'operations');
const cpuMicroseconds = microsecondsOf('cpuSeconds');
const p99Ms: Figure = (samples) => median(samples.map((sample) => sample.p99Ms));
const anonymousMiB: Figure = (samples) => median(samples.map((sample) => sample.anonymousBytes)) / 2 ** 20;
const mappedMiB: Figure = (samples) => median(samples.map((sample) => sample.mappedBytes)) / 2 ** 20;

export const formatted = (value: number): string =>
  value < 100 ? value.toFixed(1) : Math.round(value).toLocaleString('en-US');
const marked = (text: string, isWorse: boolean): string => (isWorse ? `**${text}**` : text);

const coldOf = (passes: readonly Sample[]): Sample[] => passes.slice(0, 1);
/** The later half of the passes, or none if there is only one. */
const warmOf = (passes: readonly Sample[]): Sample[] => passes.slice(Math.ceil(passes.length / 2));

function cellsOf({ title, load }: Row, own: readonly Sample[], other: readonly Sample[]): string[] {
  const shownOf = own.length > 1 ? warmOf : coldOf;
  const both = (figure: Figure): string =>
    `${formatted(figure(shownOf(own)))} / ${formatted(figure(shownOf(other)))}`;
  const cost = (figure: Figure): string =>
    marked(both(figure), figure(shownOf(own)) > figure(shownOf(other)));
  const ratioOf = (select: typeof warmOf): string => {
    const ratio = perSecond(select(own)) / perSecond(select(other));
    return marked(ratio.toFixed(2), ratio < 1);
  };
  const rates = [both(perSecond), own.length > 1 ? ratioOf(warmOf) : '–', ratioOf(coldOf)];
  return [
    title,
    ...(load.isPaced === true ? ['–', '–', '–'] : rates),
    cost(cpuMicroseconds),
    cost(p99Ms),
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

function paragraphsOfRows(own: Results, other: Results): string[] {
  if (own.samples.size === 0) return [];
  const head = [
    'Operation',
    'Per second',
    'Warm',
    'Cold',
    'CPU time, µs',
    'p99, ms',
    'Anon., MiB',
    'Mapped, MiB',
  ];
  const rows = [...own.samples].map(([row, samples]) => cellsOf(row, samples, other.samples.get(row) ?? []));
  const passes = Math.max(...[...own.samples.values()].map(({ length }) => length));
  return [
    `Figures are ${own.name} / ${other.name}, and bold where ${other.name} is better. Number of passes: ${passes}.`,
    tableOf(head, rows),
  ];
}

/** A thread cannot use more than one core, so it limits the rate on a large machine, where etcd spreads its work over all cores. */
function paragraphsOfThreads(own: Results, other: Results): string[] {
  const repeated = [...own.samples].filter(([, samples]) => samples.length > 1);
  if (repeated.length === 0) return [];
  const rows = repeated.map(([row, samples]) => {
    const thread = microsecondsOf('threadSeconds')(warmOf(samples));
    const member = microsecondsOf('memberSeconds')(warmOf(other.samples.get(row) ?? []));
    return [row.title, ...comparedCells(formatted(thread), formatted(member)), (member / thread).toFixed(1)];
  });
  const head = [
    'CPU time for an operation, warm',
    `Busiest thread of ${own.name}, µs`,
    `Busiest member of ${other.name}, µs`,
    'Cores',
  ];
  return [tableOf(head, rows)];
}

function paragraphsOfPauses(own: Results, other: Results): string[] {
  const [first] = own.pausesMs.values();
  if (first === undefined) return [];
  const cellOf = ({ pausesMs }: Results, timeoutMs: number): string => {
    const { median, lowest, highest } = summarize(pausesMs.get(timeoutMs) ?? []);
    return `${formatted(median)} (${formatted(lowest)}–${formatted(highest)})`;
  };
  const rows = [...own.pausesMs.keys()].map((timeoutMs) => [
    `${timeoutMs.toLocaleString('en-US')} ms`,
    ...comparedCells(cellOf(own, timeoutMs), cellOf(other, timeoutMs)),
  ]);
  return [
    `After \`kill -9\` of the leader, writes pause for these times (median and range of ${first.length}). ` +
      'The default timeout is 100 ms in Synod, and 1,000 ms in etcd.',
    tableOf(['Election timeout', `${own.name}, ms`, `${other.name}, ms`], rows),
  ];
}

function paragraphsOfBulk(own: Results, other: Results): string[] {
  if (own.bulkSeconds.size === 0) return [];
  const rows = [...own.bulkSeconds].map(([title, seconds]) => {
    const otherSeconds = other.bulkSeconds.get(title);
    if (otherSeconds === undefined) return [title, formatted(seconds), '–', '–'];
    const ratio = seconds / otherSeconds;
    return [title, formatted(seconds), formatted(otherSeconds), marked(ratio.toFixed(2), ratio > 1)];
  });
  return [tableOf(['One member with 1 GB', `${own.name}, s`, `${other.name}, s`, 'Ratio of times'], rows)];
}

/** A cell begins with one or two times, such as `6.9 / 38.7`, or is a share of failures, which is worse than any time. */
const timesIn = (cell: string): number[] =>
  cell
    .split(' / ')
    .map((part) => (part.includes('fail') ? Infinity : Number.parseFloat(part.replaceAll(',', ''))));

function comparedCells(own: string, other = '–'): string[] {
  const otherTimes = timesIn(other);
  const isWorse = timesIn(own).some((time, index) => time > (otherTimes[index] ?? Infinity));
  return [marked(own, isWorse), other];
}

const paragraphsOfTables = (own: Results, other: Results): string[] =>
  [...own.tables].map(([heading, cells]) =>
    tableOf(
      [heading, own.name, other.name],
      [...cells].map(([title, cell]) => [
        title,
        ...comparedCells(cell, other.tables.get(heading)?.get(title)),
      ]),
    ),
  );

export const reportOf = (own: Results, other: Results): string =>
  [paragraphsOfRows, paragraphsOfThreads, paragraphsOfPauses, paragraphsOfBulk, paragraphsOfTables]
    .flatMap((paragraphsOf) => paragraphsOf(own, other))
    .join('\n\n');

const begin = '<!-- results: written by make bench -->';
const end = '<!-- end of results -->';

/** Replaces the results in the text of a page, and keeps the rest. */
export function withReport(page: string, report: string): string {
  const from = page.indexOf(begin);
  const to = page.indexOf(end);
  if (from < 0 || to < from) throw new Error(`the page has no lines ${begin} and ${end}`);
  return `${page.slice(0, from)}${begin}\n\n${report}\n\n${page.slice(to)}`;
}
