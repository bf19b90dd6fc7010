import type { Load } from './load/slices.js';

/** A row of the results. */
export interface Row {
  readonly name: string;
  readonly title: string;
  /** The row that must run first, because it writes the keys of this one or warms up the cluster. */
  readonly after?: string;
  /** A series runs its rows in this order: once on the new clusters, once after the preload, and then in passes. */
  readonly stage: 'new' | 'preloaded' | 'passes';
  /** Makes the load a sustained one: it begins with so many slices that do not count, and its memory is the mean. */
  readonly warmUpSlices?: number;
  readonly load: Load;
}

/** Rows that follow each other on the same clusters. */
export interface Series {
  readonly hasTls: boolean;
  /** Between the members. Default: that of the loopback interface. */
  readonly roundTripMs?: number;
  /** Of Synod. Default: its own default. */
  readonly engine?: 'paxos';
  readonly rows: readonly Row[];
}

/** Applies `--scale` to a number of slices or keys. */
type Scaled = (count: number) => number;

const scaledBy =
  (scale: number): Scaled =>
  (count) =>
    Math.ceil(count * scale);

/** These 100 MB exceed what Synod keeps in memory, so the rows after them use a state file. */
export const preloadOf = (scale: number): Load => ({
  workload: 'put',
  slices: 1,
  count: scaledBy(scale)(25_000),
  prefix: '/preloaded/',
  valueBytes: 4096,
});

/** The settings of a load that uses the keys which these puts have written. */
const keysOf = (puts: Load): Load => ({ ...puts, keys: puts.slices * puts.count });

const firstPutsOf = (scaled: Scaled): Load => ({
  workload: 'put',
  slices: scaled(32),
  count: 500,
  prefix: '/first/',
});

function saturatedSeries(scaled: Scaled): Series {
  const putsOf = (valueBytes: number, slices: number, count: number): Load => ({
    workload: 'put',
    slices: scaled(slices),
    count,
    prefix: `/${valueBytes}/`,
    valueBytes,
  });
  const getsOf = (puts: Load, slices: number, count: number): Load => ({
    ...keysOf(puts),
    workload: 'get',
    slices: scaled(slices),
    count,
  });
  const row = (name: string, title: string, after: string, load: Load): Row => ({
    name,
    title,
    after,
    stage: 'passes',
    load,
  });
  const puts256 = putsOf(256, 32, 500);
  const puts4k = putsOf(4096, 32, 375);
  const puts32k = putsOf(32_000, 12, 150);
  const puts500k = { ...putsOf(500_000, 10, 16), clients: 8 };
  const rows: Row[] = [
    { name: 'put-cold', title: 'Put on a new cluster', stage: 'new', load: firstPutsOf(scaled) },
    row('put', 'Put', 'put-cold', puts256),
    row('put-1', 'Put, one client', 'put', { ...putsOf(256, 30, 24), clients: 1, prefix: '/one/' }),
    row('get', 'Get', 'put', getsOf(puts256, 24, 750)),
    row('put-4k', 'Put, 4 KiB', 'put', puts4k),
    row('update', 'Conditional update, 4 KiB', 'put-4k', {
      ...keysOf(puts4k),
      workload: 'update',
      slices: scaled(20),
      count: 320,
    }),
    row('get-4k', 'Get, 4 KiB', 'put-4k', getsOf(puts4k, 24, 650)),
    row('pages', 'Page of 500 keys, 4 KiB', 'put-4k', {
      ...keysOf(puts4k),
      workload: 'pages',
      slices: scaled(32),
      count: 4,
    }),
    row('watch-5k', 'Event, 5,000 watched keys', 'put', {
      workload: 'watch',
      slices: scaled(24),
      count: 80,
      clients: 8,
      keys: 5000,
      prefix: '/watched/',
    }),
    row('put-32k', 'Put, 32 kB', 'put', puts32k),
    row('get-32k', 'Get, 32 kB', 'put-32k', getsOf(puts32k, 16, 400)),
    row('put-500k', 'Put, 500 kB', 'put', puts500k),
    row('get-500k', 'Get, 500 kB', 'put-500k', getsOf(puts500k, 16, 64)),
  ];
  return { hasTls: false, rows };
}

function pacedSeries(scale: number): Series {
  const scaled = scaledBy(scale);
  const row = (name: string, title: string, load: Load): Row => ({
    name,
    title,
    stage: 'preloaded',
    load: { ...load, isPaced: true },
  });
  const everyday: Load = {
    ...keysOf(preloadOf(scale)),
    workload: 'update',
    perSecond: 150,
    count: scaled(50 * 150),
    clients: 8,
  };
  const rows = [
    // The warm-up gives a store 100 s to return the memory that the preload took.
    { ...row('everyday', 'Everyday load (mean memory)', everyday), warmUpSlices: 2 },
    row('watch-1k', 'Event, 1,000 watchers of a key', {
      workload: 'fan-out',
      slices: scaled(4),
      count: 6,
      keys: 1000,
      prefix: '/popular/',
    }),
    row('light', 'Put and get every 10 ms', {
      workload: 'light',
      slices: scaled(10),
      count: 20,
      prefix: '/light/',
    }),
  ];
  return { hasTls: false, rows };
}

/** @param count the requests of a slice with 64 clients */
function distantSeries(scaled: Scaled, roundTripMs: number, count: number): Series {
  const puts: Load = { workload: 'put', slices: scaled(6), prefix: '/distant/', count };
  const row = (name: string, title: string, load: Load): Row => ({
    name: `${name}-${roundTripMs}ms`,
    title: `${title}, RTT ${roundTripMs} ms`,
    ...(name !== 'put' && { after: `put-${roundTripMs}ms` }),
    stage: 'new',
    load,
  });
  const rows = [
    row('put', 'Put', puts),
    row('put-1', 'Put, one client', { ...puts, clients: 1, count: count / 50 }),
    row('busy-get', 'Get during puts', { ...keysOf(puts), workload: 'busy-get' }),
  ];
  return { hasTls: false, roundTripMs, rows };
}

function paxosSeries(scaled: Scaled): Series {
  const puts: Load = { workload: 'put', slices: scaled(16), prefix: '/paxos/', count: 500 };
  const row = (name: string, title: string, load: Load): Row => ({
    name: `${name}-paxos`,
    title: `${title}, engine \`paxos\``,
    ...(name !== 'put' && { after: 'put-paxos' }),
    stage: 'new',
    load,
  });
  const rows = [
    row('put', 'Put', puts),
    row('put-1', 'Put, one client', { ...puts, clients: 1, count: 24 }),
    row('get', 'Get', { ...keysOf(puts), workload: 'get' }),
  ];
  return { hasTls: false, engine: 'paxos', rows };
}

function gatewaySeries(scaled: Scaled): Series {
  const puts: Load = { workload: 'json-put', slices: scaled(16), count: 500, prefix: '/json/' };
  const row = (name: string, title: string, load: Load): Row => ({
    name: `${name}-json`,
    title: `${title}, JSON gateway`,
    ...(name !== 'put' && { after: 'put-json' }),
    stage: 'new',
    load,
  });
  const rows = [
    row('put', 'Put', puts),
    row('get', 'Get', { ...keysOf(puts), workload: 'json-get' }),
    row('pages', 'Page of 500 keys', { ...keysOf(puts), workload: 'json-page', count: 12, clients: 1 }),
    row('put-500k', 'Put, 500 kB', { ...puts, count: 8, clients: 8, prefix: '/large/', valueBytes: 500_000 }),
  ];
  return { hasTls: false, rows };
}

function leaseSeries(scaled: Scaled): Series {
  const leases: Load = { workload: 'lease', slices: scaled(12), count: 256, prefix: '/leased/' };
  const locks: Load = { ...leases, workload: 'lock', prefix: '/locks/' };
  const rows: Row[] = [
    { name: 'lease', title: 'Life of a lease', stage: 'new', load: leases },
    {
      name: 'renew',
      title: 'Renewal of a lease',
      after: 'lease',
      stage: 'new',
      load: { workload: 'renew', slices: scaled(12), count: 2000, keys: scaled(2000) },
    },
    { name: 'lock', title: 'Free lock', after: 'lease', stage: 'new', load: { ...locks, keys: locks.count } },
    {
      name: 'lock-64',
      title: 'Lock that 64 clients want',
      after: 'lock',
      stage: 'new',
      load: { ...locks, slices: scaled(4), count: 128, keys: 1 },
    },
  ];
  return { hasTls: false, rows };
}

function allSeries(scale: number): Series[] {
  const scaled = scaledBy(scale);
  return [
    saturatedSeries(scaled),
    pacedSeries(scale),
    {
      hasTls: true,
      rows: [
        { name: 'put-tls', title: 'Put on a new cluster, TLS', stage: 'new', load: firstPutsOf(scaled) },
      ],
    },
    distantSeries(scaled, 2, 2400),
    distantSeries(scaled, 30, 600),
    paxosSeries(scaled),
    gatewaySeries(scaled),
    leaseSeries(scaled),
    {
      hasTls: false,
      rows: [
        {
          name: 'neighbour',
          title: 'Put, 500 kB; p99 of a neighbour',
          stage: 'preloaded',
          load: {
            workload: 'neighbour',
            slices: scaled(4),
            count: 128,
            prefix: '/flood/',
            valueBytes: 500_000,
          },
        },
      ],
    },
    {
      hasTls: true,
      rows: [
        {
          name: 'kubernetes',
          title: 'Request to kube-apiserver, TLS',
          stage: 'preloaded',
          load: { workload: 'kubernetes', slices: scaled(60), count: 16, clients: 8 },
        },
      ],
    },
  ];
}

const allRows = allSeries(1).flatMap(({ rows }) => rows);
export const rowNames: readonly string[] = allRows.map(({ name }) => name);

/** The named rows and those that must precede them, in the order in which they run. */
export function selectSeries(names: readonly string[], scale = 1): Series[] {
  const selected = new Set(names);
  for (const { name, after } of allRows.toReversed()) {
    if (selected.has(name) && after !== undefined) selected.add(after);
  }
  return allSeries(scale)
    .map(({ rows, ...series }) => ({ ...series, rows: rows.filter(({ name }) => selected.has(name)) }))
    .filter(({ rows }) => rows.length > 0);
}
