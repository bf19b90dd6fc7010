import { z } from 'zod';
import { basicOperations, operations, type Operation } from './systems/system.js';
import { FreshLoad, freshLoads, type Workload } from './workloads.js';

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

export const Load = z.discriminatedUnion('kind', [UnaryLoad, ClerkLoad, FreshLoad]);
export type Load = z.infer<typeof Load>;

export const parts = ['fresh', 'leader', 'overload', 'spread', 'values', 'clerks', 'pause'] as const;
export type Part = (typeof parts)[number];

export const defaultValueBytes = 256;
/** Ten times the load that saturates every system. */
const overloadInFlight = 10_240;

export interface Selection {
  readonly parts: readonly Part[];
  readonly operations: readonly Workload[];
  /** The numbers of concurrent requests in the part `leader`. */
  readonly inFlight: readonly number[];
  /** The number of keys in the part `fresh`. */
  readonly keys: number;
}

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
function loadsOfPart(
  part: Exclude<Part, 'fresh'>,
  operation: Operation,
  { inFlight }: Selection,
): readonly Load[] {
  if (part === 'leader') return inFlight.map((count) => leaderLoad(operation, count));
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
    .flatMap((part): readonly Load[] =>
      part === 'fresh'
        ? freshLoads(selection.keys, selection.operations)
        : operations
            .filter((operation) => selection.operations.includes(operation))
            .flatMap((operation) => loadsOfPart(part, operation, selection)),
    );

/** The one-key rows of docs/performance.md. They include those in which Synod compares worst with etcd. */
export const oneKeyLoads: readonly UnaryLoad[] = [
  leaderLoad('put', 1),
  leaderLoad('put', 64),
  leaderLoad('put', 256),
  leaderLoad('get', 256),
  leaderLoad('txn', 256),
  leaderLoad('put', 256, 16_384),
];

/** The loads that run on one cluster, in their order. */
export interface Stage {
  readonly isFresh: boolean;
  readonly delayMs: number;
  readonly loads: readonly Load[];
  /** Whether the stage ends with `kill -9` of the leader. */
  readonly withPause: boolean;
}

/** Assigns the fresh loads to their clusters. All other loads share one. */
export function stagesOf(loads: readonly Load[], withPause: boolean): readonly Stage[] {
  const fresh = loads.filter((load) => load.kind === 'fresh');
  const delays = new Map(fresh.map(({ cluster, delayMs }) => [cluster, delayMs]));
  // In reverse, because the first loads, with few requests in flight, suffer most from code that is not optimized yet.
  const warm = loads.filter(({ kind }) => kind !== 'fresh').toReversed();
  return [
    ...[...delays].map(([cluster, delayMs]) => ({
      isFresh: true,
      delayMs,
      loads: fresh.filter((load) => load.cluster === cluster),
      withPause: false,
    })),
    ...(warm.length > 0 || withPause ? [{ isFresh: false, delayMs: 0, loads: warm, withPause }] : []),
  ];
}

/** Names a load in the progress output and in the tables of a terminal. */
export function describeLoad(load: Load): string {
  if (load.kind === 'clerks') return `${load.operation}, ${load.clerks} clerk${load.clerks === 1 ? '' : 's'}`;
  if (load.kind === 'fresh') return `fresh: ${load.title}`;
  const { operation, inFlight, valueBytes } = load;
  const details = [
    ...(valueBytes === defaultValueBytes ? [] : [`${valueBytes} bytes`]),
    ...(load.target === 'all' ? ['all servers'] : []),
  ];
  return [`${operation}, ${inFlight} in flight`, ...details].join(', ');
}
