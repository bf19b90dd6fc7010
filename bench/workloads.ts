import type { Load } from './load/slices.js';

/** A row of the results. */
export interface Row {
  readonly name: string;
  readonly title: string;
  /** The row that must run first, because it writes the keys of this one or warms up the cluster. */
  readonly after?: string;
  /** Whether only the first round has the row, which leaves more time for the rates that vary most. */
  readonly runsOnce?: boolean;
  /** Whether the row runs before the `preload`. Such rows come first in their series. */
  readonly isCold?: boolean;
  readonly load: Load;
}

/** Rows that follow each other on the same clusters. */
export interface Series {
  readonly hasTls: boolean;
  /** Between the members. Default: that of the loopback interface. */
  readonly roundTripMs?: number;
  readonly rows: readonly Row[];
}

/** These 100 MB exceed what Synod keeps in memory, so the rows after them use a state file. */
export const preload: Load = {
  workload: 'put',
  slices: 1,
  count: 25_000,
  prefix: '/preloaded/',
  valueBytes: 4096,
};

const slices = 32;
const small = { slices, prefix: '/small/', keys: 16_000 };
const large = { slices, prefix: '/large/', keys: 12_000, valueBytes: 4096 };
const firstPuts: Load = { workload: 'put', slices, count: 500, prefix: '/first/' };

const plainRows: readonly Row[] = [
  { name: 'put-cold', title: 'Put on a new cluster', isCold: true, load: firstPuts },
  {
    name: 'put',
    title: 'Put',
    after: 'put-cold',
    load: { ...small, workload: 'put', count: small.keys / slices },
  },
  {
    name: 'put-1',
    title: 'Put, one client',
    after: 'put',
    load: { workload: 'put', slices: 60, count: 16, clients: 1, prefix: '/one/' },
  },
  { name: 'get', title: 'Get', after: 'put', load: { ...small, workload: 'get', count: 750 } },
  {
    name: 'put-4k',
    title: 'Put, 4 KiB',
    after: 'put',
    load: { ...large, workload: 'put', count: large.keys / slices },
  },
  {
    name: 'update',
    title: 'Conditional update, 4 KiB',
    after: 'put-4k',
    load: { ...large, workload: 'update', slices: 24, count: 320 },
  },
  {
    name: 'get-4k',
    title: 'Get, 4 KiB',
    after: 'put-4k',
    load: { ...large, workload: 'get', slices: 40, count: 500 },
  },
  {
    name: 'pages',
    title: 'Page of 500 keys, 4 KiB',
    after: 'put-4k',
    load: { ...large, workload: 'pages', slices: 56, count: 3 },
  },
  {
    name: 'watch-5k',
    title: 'Event, 5,000 watched keys',
    after: 'put',
    load: { workload: 'watch', slices, count: 80, clients: 8, keys: 5000, prefix: '/watched/' },
  },
  {
    name: 'watch-1k',
    runsOnce: true,
    title: 'Event, 1,000 watchers of a key',
    after: 'put',
    load: { workload: 'fan-out', slices: 4, count: 6, keys: 1000, prefix: '/popular/', isPaced: true },
  },
  {
    name: 'light',
    runsOnce: true,
    title: 'Put and get every 10 ms',
    after: 'put',
    load: { workload: 'light', slices: 10, count: 20, prefix: '/light/', isPaced: true },
  },
  {
    name: 'idle',
    runsOnce: true,
    title: 'Idle second',
    after: 'put',
    load: { workload: 'idle', slices: 2, count: 1, isPaced: true },
  },
];

/** @param count the requests of a slice with 64 clients */
function distantSeries(roundTripMs: number, count: number): Series {
  const keys = { slices: 6, prefix: '/distant/', keys: 6 * count, count };
  const row = (name: string, title: string, load: Load): Row => ({
    name: `${name}-${roundTripMs}ms`,
    title: `${title}, round trip of ${roundTripMs} ms`,
    ...(name !== 'put' && { after: `put-${roundTripMs}ms` }),
    runsOnce: true,
    isCold: true,
    load,
  });
  const rows = [
    row('put', 'Put', { ...keys, workload: 'put' }),
    row('put-1', 'Put, one client', { ...keys, workload: 'put', clients: 1, count: count / 50 }),
    row('busy-get', 'Get during puts', { ...keys, workload: 'busy-get' }),
  ];
  return { hasTls: false, roundTripMs, rows };
}

const allSeries: readonly Series[] = [
  {
    hasTls: true,
    rows: [{ name: 'put-tls', title: 'Put on a new cluster, TLS', isCold: true, load: firstPuts }],
  },
  { hasTls: false, rows: plainRows },
  distantSeries(2, 2400),
  distantSeries(30, 600),
  {
    hasTls: false,
    rows: [
      {
        name: 'neighbour',
        runsOnce: true,
        title: 'Put, 500 kB; p99 of a quiet client',
        load: { workload: 'neighbour', slices: 4, count: 128, prefix: '/flood/', valueBytes: 500_000 },
      },
    ],
  },
  {
    hasTls: true,
    rows: [
      {
        name: 'kubernetes',
        runsOnce: true,
        title: 'Request to kube-apiserver, TLS',
        load: { workload: 'kubernetes', slices: 60, count: 16, clients: 8 },
      },
    ],
  },
];

const allRows = allSeries.flatMap(({ rows }) => rows);
export const rowNames: readonly string[] = allRows.map(({ name }) => name);

/** The named rows and those that must precede them, in the order in which they run. */
export function selectSeries(names: readonly string[], round = 1): Series[] {
  const due = allRows.filter(
    ({ name, runsOnce }) => names.includes(name) && (round === 1 || runsOnce !== true),
  );
  const selected = new Set(due.map(({ name }) => name));
  for (const { name, after } of allRows.toReversed()) {
    if (selected.has(name) && after !== undefined) selected.add(after);
  }
  return allSeries
    .map(({ rows, ...series }) => ({ ...series, rows: rows.filter(({ name }) => selected.has(name)) }))
    .filter(({ rows }) => rows.length > 0);
}
