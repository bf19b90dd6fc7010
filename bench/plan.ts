import { z } from 'zod';
import { basicOperations, operations, type Operation } from './systems/system.js';

const UnaryLoad = z.object({
  kind: z.literal('unary'),
  operation: z.enum(operations),
  inFlight: z.number(),
  valueBytes: z.number(),
  /** `leader`: all calls go to the leader. `all`: each server gets a third. */
  target: z.enum(['leader', 'all']),
});
export type UnaryLoad = z.infer<typeof UnaryLoad>;

/** Calls by the client library, which etcd does not have. */
const ClerkLoad = z.object({
  kind: z.literal('clerks'),
  operation: z.enum(basicOperations),
  clerks: z.number(),
  callsPerClerk: z.number(),
});
export type ClerkLoad = z.infer<typeof ClerkLoad>;

/** Requests for distinct keys from etcd's Go client, on a new cluster that is not warmed up. */
const FreshLoad = z.object({
  kind: z.literal('fresh'),
  operation: z.enum(operations),
  inFlight: z.number(),
  valueBytes: z.number(),
  keys: z.number(),
});
export type FreshLoad = z.infer<typeof FreshLoad>;

export const Load = z.discriminatedUnion('kind', [UnaryLoad, ClerkLoad, FreshLoad]);
export type Load = z.infer<typeof Load>;

export const parts = ['fresh', 'leader', 'overload', 'spread', 'values', 'clerks', 'pause'] as const;
export type Part = (typeof parts)[number];

export const defaultValueBytes = 256;
/** Ten times the load that saturates every system. */
const overloadInFlight = 10_240;

export interface Selection {
  readonly parts: readonly Part[];
  readonly operations: readonly Operation[];
  /** The numbers of concurrent requests in the parts that let the user choose them. */
  readonly inFlight: Readonly<Record<'fresh' | 'leader', readonly number[]>>;
  /** The number of keys in the part `fresh`. */
  readonly keys: number;
}

export const defaultFreshInFlight = 64;
const freshValueBytes = [defaultValueBytes, 4096];

export const leaderLoad = (
  operation: Operation,
  inFlight: number,
  valueBytes = defaultValueBytes,
): UnaryLoad => ({
  kind: 'unary',
  operation,
  inFlight,
  valueBytes,
  target: 'leader',
});

const clerkLoads = [
  { clerks: 1, callsPerClerk: 512 },
  { clerks: 4, callsPerClerk: 512 },
  { clerks: 16, callsPerClerk: 128 },
];

/** The loads of a part for one operation. */
function loadsOfPart(part: Part, operation: Operation, { inFlight, keys }: Selection): readonly Load[] {
  if (part === 'fresh')
    return freshValueBytes.flatMap((valueBytes) =>
      inFlight.fresh.map((count) => ({ kind: 'fresh', operation, inFlight: count, valueBytes, keys })),
    );
  if (part === 'leader') return inFlight.leader.map((count) => leaderLoad(operation, count));
  if (operation === 'txn') return [];
  switch (part) {
    case 'overload':
      return [leaderLoad(operation, overloadInFlight)];
    case 'spread':
      return [64, 256, 1024].map((count) => ({ ...leaderLoad(operation, count), target: 'all' }));
    case 'values':
      return [16, 16_384].map((valueBytes) => leaderLoad(operation, 256, valueBytes));
    case 'clerks':
      return clerkLoads.map((clerks) => ({ kind: 'clerks', operation, ...clerks }));
    case 'pause':
      return [];
  }
}

/** The loads of a selection, in the order of the report. */
export const loadsOf = (selection: Selection): readonly Load[] =>
  parts
    .filter((part) => selection.parts.includes(part))
    .flatMap((part) => selection.operations.flatMap((operation) => loadsOfPart(part, operation, selection)));

/** The rows of docs/performance.md. The one-key rows include those in which Synod compares worst with etcd. */
export const summaryLoads = (keys: number): readonly (FreshLoad | UnaryLoad)[] => [
  ...freshValueBytes.flatMap((valueBytes) =>
    operations.map((operation): FreshLoad => ({
      kind: 'fresh',
      operation,
      inFlight: defaultFreshInFlight,
      valueBytes,
      keys,
    })),
  ),
  leaderLoad('put', 1),
  leaderLoad('put', 16),
  leaderLoad('put', 256),
  leaderLoad('get', 256),
  leaderLoad('txn', 256),
  leaderLoad('put', 256, 16_384),
];

/** The loads that run on one cluster, in their order. */
export interface Stage {
  readonly isFresh: boolean;
  readonly loads: readonly Load[];
  /** Whether the stage ends with `kill -9` of the leader. */
  readonly withPause: boolean;
}

/** Gives each fresh series of put, get and txn its own cluster. All other loads share one. */
export function stagesOf(loads: readonly Load[], withPause: boolean): readonly Stage[] {
  const series = new Map<string, FreshLoad[]>();
  for (const load of loads.filter((each) => each.kind === 'fresh')) {
    const name = `${load.valueBytes} ${load.inFlight}`;
    const first: FreshLoad = { ...load, operation: 'put' };
    // The puts create the keys, so they run first even if they were not selected.
    series.set(name, [...(series.get(name) ?? [first]), ...(load.operation === 'put' ? [] : [load])]);
  }
  // In reverse, because the first loads, with few requests in flight, suffer most from code that is not optimized yet.
  const warm = loads.filter(({ kind }) => kind !== 'fresh').toReversed();
  return [
    ...[...series.values()].map((each) => ({ isFresh: true, loads: each, withPause: false })),
    ...(warm.length > 0 || withPause ? [{ isFresh: false, loads: warm, withPause }] : []),
  ];
}

/** Names a load in the progress output and in the tables of a terminal. */
export function describeLoad(load: Load): string {
  if (load.kind === 'clerks') return `${load.operation}, ${load.clerks} clerk${load.clerks === 1 ? '' : 's'}`;
  const { operation, inFlight, valueBytes } = load;
  const details = [
    ...(valueBytes === defaultValueBytes ? [] : [`${valueBytes} bytes`]),
    ...(load.kind === 'unary' && load.target === 'all' ? ['all servers'] : []),
  ];
  return [`${load.kind === 'fresh' ? 'fresh: ' : ''}${operation}, ${inFlight} in flight`, ...details].join(
    ', ',
  );
}
