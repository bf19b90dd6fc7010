import type { AnyEngineName } from '../replica/engine/engine.js';
import { partitionShapes } from './faults/fault.js';
import { occurrenceOf, type Totals } from './totals.js';

/** Counters that are printed together. */
export interface CounterGroup {
  readonly title: string;
  readonly counters: readonly string[];
}

const partitions = partitionShapes.map((shape) => `partition ${shape}`);

/** Faults that every engine tolerates. */
const commonFaults = [
  'fault degraded-network',
  'fault crash',
  'fault pause',
  'fault clock-jump',
  'fault session-flood',
];
/** Faults of machines with disks. */
const diskFaults = [
  'fault crash-all',
  'fault slow-disk',
  'fault hung-disk',
  'fault sync-error',
  'fault full-disk',
  'fault damage',
  'fault lost-directory',
  'fault restore',
  'fault upgrade',
  'fault replace',
  'fault change-members',
];

/** Effects of faults on every engine. */
const commonEffects = ['messages lost', 'messages duplicated', 'operations unknown', 'sessions expired'];

/** What clients of the versioned store must experience. */
const storeCounters = [
  'versioned store: calls answered',
  'versioned store: calls without an answer',
  'versioned store: changes watched',
  'versioned store: watches resumed',
  'versioned store: watches behind a compaction',
  'versioned store: compactions',
  'requests without permission rejected',
  'groups that enabled Auth',
  'visits without credentials at a replica before Auth',
  'locks received',
  'leases with keys',
  'leases lost',
  'leases abandoned',
];

/** Only with several groups. */
export const shardCounters = [
  'shard-moved',
  'shard-move-cancelled',
  ...[
    'calls on a unit',
    'late commands',
    'cancellations',
    'old maps',
    'groups cut off',
    'lists',
    'changes watched',
    'plans',
    'drains',
    'groups killed at a response',
    'advances',
  ].map((name) => `shards: ${name}`),
];

/** Only with the archive. */
export const archiveCounters = [
  'restores compared',
  'restores refused',
  'restores with uncertain users',
  'restores with unknown leases',
  'ambiguous revisions refused',
  'backups pruned',
  'torn files',
  'crash',
  'power cut',
  'pause',
  'isolation',
  'wipe of the cluster',
  'rollback of the cluster',
  'rollbacks detected',
  'step of the wall clock',
  'lost file',
  'emptied directory',
  'replaced directory',
  'full directory',
].map((name) => `archive: ${name}`);

const quorumEngineCounters = [
  ...storeCounters,
  'fault message-interference',
  'crashes',
  'power cuts',
  'writes lost',
  'torn writes',
  'snapshot-written',
  'state-file-created',
  'snapshot-fetched',
  'snapshot-installed',
  'segments dropped',
  'servers that stopped themselves',
  'replicas that stay away',
  'restored backups',
  'state-version-raised',
  'closed phases passed',
  'replicas replaced',
  'changes of the voters',
  'disks of removed replicas wiped',
  'late attempts refused',
];

const required: Record<AnyEngineName, readonly string[]> = {
  paxos: [
    ...partitions,
    ...commonFaults,
    ...diskFaults,
    ...commonEffects,
    ...quorumEngineCounters,
    'log cuts',
  ],
  omnipaxos: [
    ...partitions,
    ...commonFaults,
    ...diskFaults,
    ...commonEffects,
    ...quorumEngineCounters,
    'elections',
    'batches submitted to a leader',
  ],
  'primary-backup': [
    ...partitions,
    ...commonFaults,
    ...commonEffects,
    'crashes',
    'power cuts',
    'elections',
    'snapshot-installed',
    'requests passed on to a primary',
    'runs outside the fault model',
  ],
};

/**
 * Counters that must occur in at least 10 % of an engine's seeds. If one becomes rare, the simulator has lost
 * coverage.
 */
export const requiredCounters = (engine: AnyEngineName): readonly string[] => required[engine];

/** Groups for printed reports. Counters outside all groups come from server logs. */
export const counterGroups: readonly CounterGroup[] = [
  {
    title: 'operations',
    counters: [
      'operations finished',
      'operations unknown',
      'operations certainly not executed',
      'calls that ended unknown: timed-out',
      'calls that ended unknown: session-ended',
      'calls that did not execute: timed-out',
    ],
  },
  { title: 'versioned store', counters: storeCounters },
  { title: 'shards', counters: shardCounters },
  { title: 'archive', counters: archiveCounters },
  { title: 'partitions', counters: partitions },
  { title: 'faults', counters: ['faults', ...commonFaults, 'fault message-interference', ...diskFaults] },
  { title: 'network', counters: ['messages delivered', 'messages lost', 'messages duplicated'] },
  {
    title: 'machines',
    counters: [
      'crashes',
      'power cuts',
      'writes lost',
      'torn writes',
      'header bits flipped',
      'servers that stopped themselves',
      'replicas that stay away',
    ],
  },
  {
    title: 'replicated state',
    counters: [
      'slots',
      'elections',
      'batches submitted to a leader',
      'requests passed on to a primary',
      'log cuts',
      'segments dropped',
      'snapshot-written',
      'state-file-created',
      'snapshot-fetched',
      'snapshot-installed',
      'state-file-copied',
      'snapshot-transfer-failed',
      'backlog-applied',
      'idle sessions opened',
      'sessions expired',
      'late attempts refused',
      'quotas reached',
      'writes beyond the quota of a prefix',
      'restored backups',
      'state-version-raised',
      'writes of an earlier release',
      'closed phases passed',
      'leases that outlived a closed phase',
      'exits beside an earlier release',
      'exits of an earlier release',
      'upgrades finished by waiting',
      'upgrades finished by command',
      'replicas replaced',
      'changes of the voters',
      'disks of removed replicas wiped',
      'runs outside the fault model',
    ],
  },
];

/** With fewer seeds, a rare counter is not significant. */
export const minSeedsForCoverage = 300;
const minShareOfSeeds = 0.1;
const minShareFinished = 0.95;
const minOperations = 200;
const minClients = 4;
const minFaults = 10;

/** Describes activity that is missing from all seeds. A run without operations, faults or messages tests nothing. */
export function missingActivity(sums: Totals): readonly string[] {
  const names = ['operations finished', 'faults', 'messages delivered'];
  return names
    .filter((name) => occurrenceOf(sums, name).count === 0)
    .map((name) => `${name}: none in ${sums.seeds} seeds, so nothing was tested`);
}

/** Describes coverage below the minimum for seeds with default options. Returns nothing for fewer than 300 seeds. */
export function missedCoverage(sums: Totals): readonly string[] {
  if (sums.seeds < minSeedsForCoverage) return [];
  return [...rareCounters(sums), ...tooFewFinished(sums), ...tooSmall(sums)];
}

const rareCounters = (sums: Totals): string[] =>
  requiredCounters(sums.engine).flatMap((name) => {
    const { seeds } = occurrenceOf(sums, name);
    if (seeds >= minShareOfSeeds * sums.seeds) return [];
    return [
      `${name}: in ${share(seeds, sums.seeds)} of the seeds; expected at least ${percent(minShareOfSeeds)}`,
    ];
  });

function tooFewFinished({ operations: { begun, finished } }: Totals): string[] {
  if (finished >= minShareFinished * begun) return [];
  return [`operations finished: ${share(finished, begun)}; expected at least ${percent(minShareFinished)}`];
}

function tooSmall(sums: Totals): string[] {
  const { fewest, seeds } = sums;
  const tooLow: string[] = [];
  const requireAtLeast = (label: string, value: number, least: number) => {
    if (value < least) tooLow.push(`${label}: ${value}; expected at least ${least}`);
  };
  requireAtLeast('operations begun in the seed with the fewest', fewest?.operations ?? 0, minOperations);
  requireAtLeast('clients in the seed with the fewest', fewest?.clients ?? 0, minClients);
  requireAtLeast('faults drawn in the seed with the fewest', fewest?.faultsDrawn ?? 0, minFaults);
  requireAtLeast('faults that happened, on average', occurrenceOf(sums, 'faults').count / seeds, minFaults);
  return tooLow;
}

const percent = (value: number): string => `${(100 * value).toFixed(0)} %`;
const share = (part: number, whole: number): string => `${((100 * part) / whole).toFixed(1)} %`;
