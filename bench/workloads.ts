import { z } from 'zod';
import { operations } from './systems/system.js';

/** The client sets the rate of these, so only their latency and CPU time differ between systems. */
const pacedWorkloads = ['start', 'idle', 'light', 'fan-out', 'leases'] as const;
export const workloads = [
  ...operations,
  'pages',
  'list',
  'delete',
  'watch',
  'expire',
  ...pacedWorkloads,
] as const;
export type Workload = (typeof workloads)[number];

export const isPaced = (workload: Workload): boolean => pacedWorkloads.some((each) => each === workload);

/** Work from etcd's Go client, on a new cluster that is not warmed up. */
export const FreshLoad = z.object({
  kind: z.literal('fresh'),
  title: z.string(),
  /** Loads with the same number follow each other on one cluster. */
  cluster: z.number(),
  operation: z.enum(workloads),
  inFlight: z.number(),
  valueBytes: z.number(),
  /** The number of keys, watchers or leases. */
  keys: z.number(),
  /** Added to each direction of the links between the servers. */
  delayMs: z.number(),
});
export type FreshLoad = z.infer<typeof FreshLoad>;

export const defaultKeys = 25_000;

type Row = Pick<FreshLoad, 'title' | 'operation'> & Partial<FreshLoad>;

function rowsByCluster(keys: number): readonly (readonly Row[])[] {
  const share = (divisor: number): number => Math.ceil(keys / divisor);
  const counted = (operation: Workload, count: number, what: string): Row => ({
    title: `${count.toLocaleString('en-US')} ${what}`,
    operation,
    keys: count,
  });
  const [large, delayed] = [{ valueBytes: 4096 }, { delayMs: 2, keys: share(2) }];
  return [
    [{ title: 'put, 256 B, 1 client', operation: 'put', inFlight: 1, keys: share(10) }],
    [
      { title: 'put, 256 B, 64 clients', operation: 'put' },
      { title: 'get, 256 B, 64 clients', operation: 'get' },
      { title: 'delete a prefix', operation: 'delete' },
    ],
    [{ title: 'put, 256 B, 256 clients', operation: 'put', inFlight: 256 }],
    [{ title: 'put, 256 B, 2,560 clients', operation: 'put', inFlight: 2560 }],
    [
      { title: 'put, 4 KiB, 64 clients', operation: 'put', ...large },
      { title: 'get, 4 KiB, 64 clients', operation: 'get', ...large },
      { title: 'update, 4 KiB, 64 clients', operation: 'txn', ...large },
      { title: 'list in pages, 4 KiB', operation: 'pages', ...large },
      { title: 'list at once, 4 KiB', operation: 'list', ...large },
    ],
    [
      { title: 'start of a server', operation: 'start' },
      { title: 'idle second of a server', operation: 'idle' },
      { title: 'put and get every 10 ms', operation: 'light' },
      counted('fan-out', share(25), 'watchers of one key'),
      counted('watch', share(2.5), 'keys with a watcher'),
      counted('leases', share(5), 'leases are renewed'),
      counted('expire', share(5), 'leases expire'),
    ],
    [
      { title: 'put, 64 clients, 2 ms links', operation: 'put', ...delayed },
      { title: 'get, 64 clients, 2 ms links', operation: 'get', ...delayed },
    ],
  ];
}

/** The selected loads in their order. Puts that create the keys of one are included. */
export const freshLoads = (keys: number, selected: readonly Workload[] = workloads): readonly FreshLoad[] =>
  rowsByCluster(keys).flatMap((rows, cluster) => {
    const isSelected = ({ operation }: Row): boolean => selected.includes(operation);
    return rows
      .filter((row) => isSelected(row) || (row.operation === 'put' && rows.some(isSelected)))
      .map((row): FreshLoad => ({
        kind: 'fresh',
        cluster,
        inFlight: 64,
        valueBytes: 256,
        keys,
        delayMs: 0,
        ...row,
      }));
  });
