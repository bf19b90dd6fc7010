import type { KeptRequestLimits, SessionParameters } from '../state/limits.js';
import type { AnyEngineName } from '../replica/engine/engine.js';
import type { LimitsProposal } from '../replica/membership/handshake.js';
import type { LogLimits } from '../replica/snapshots/compactor.js';
import { seededRandom, type Random } from '../runtime/random.js';
import type { SliceLimits } from '../runtime/time-slices.js';
import { oldestServedVersion, stateVersions } from '../state/versions.js';
import { drawArchiveFaults } from './archive/schedule.js';
import type { DiskLatency } from './core/machine.js';
import { deriveSeed } from './core/simulation.js';
import { defaultOperations, defaultReplicas } from './defaults.js';
import type { Fault, FaultPolicy } from './faults/fault.js';
import { drawFaults } from './faults/schedule.js';
import type { NetworkConditions } from './network/network.js';

/** What to simulate. Everything else is drawn from the seed. */
export interface SimulationOptions {
  readonly engine: AnyEngineName;
  readonly seed: number;
  /** Default 3. Every fifth seed of a quorum-based engine adds two, because some bugs need two lagging replicas. */
  readonly replicas?: number | undefined;
  /** Groups of replicas among which keys move, for a quorum-based engine; default 1. */
  readonly groups?: number | undefined;
  /** Whether backups and restores are simulated, with faults and a client of their own, for a quorum-based engine; default false. */
  readonly archive?: boolean | undefined;
  /** Operations of all clients together; default 208. */
  readonly operations?: number | undefined;
  /** Indexes of the drawn faults to inject; default all. */
  readonly onlyFaults?: readonly number[] | undefined;
  /** Whether impossible messages are sent in the name of the replicas; default false. */
  readonly hasImpostor?: boolean | undefined;
  /** Whether the voters change all the time, among two more replicas. Default: in every seventh seed of a quorum-based engine. */
  readonly changesMembers?: boolean | undefined;
  /** Whether the cluster has no access file, and enables Auth during the run. Default: in every fourth seed of a quorum-based engine. */
  readonly enablesAuth?: boolean | undefined;
  /** Whether prefixes get quotas. Default: in a quarter of the seeds. */
  readonly setsQuotas?: boolean | undefined;
  /** Whether the replicas keep trails. Default: in every other seed. */
  readonly hasTrails?: boolean | undefined;
}

export interface ClientPlan {
  readonly operations: number;
  /** Maximum calls in flight. */
  readonly pipeline: number;
  /** Share of calls with a deadline so short that some of them time out. */
  readonly shortDeadlineShare: number;
}

/** Everything that the seed determines before the run starts. */
export interface Plan {
  readonly engine: AnyEngineName;
  readonly seed: number;
  readonly replicas: number;
  readonly groups: number;
  readonly faultPolicy: FaultPolicy;
  readonly networkConditions: NetworkConditions;
  readonly clockDrift: number;
  readonly diskLatency: DiskLatency;
  readonly sessionParameters: SessionParameters;
  readonly checkpointIntervalSlots: number;
  /** Undefined for the default, which no simulated command exceeds. */
  readonly sliceLimits: SliceLimits | undefined;
  /** In every third seed, a slot postpones all appends, range deletions and expiries but its first. */
  readonly slotLimitBytes: number | undefined;
  /** In most runs of one group without an upgrade or a restore, calls state their start, and the table of ids is tiny. */
  readonly keptRequestLimits: KeptRequestLimits | undefined;
  /** See `VotingClusterOptions`. */
  readonly checksForgottenStarts: boolean;
  readonly logLimits: LogLimits;
  /** In every other seed, the state moves to a state file early in the run. */
  readonly stateMemoryBytes: number | undefined;
  /** In a run with a disk that hangs, small enough to be reached. */
  readonly diskQueueBytes: number | undefined;
  readonly segmentBytes: number;
  /** Undefined for a run without a quota. */
  readonly proposedLimits: LimitsProposal | undefined;
  readonly clients: readonly ClientPlan[];
  /** Clients for transactions and watches of the versioned store. */
  readonly storeClients: number;
  /** Clients for its locks and leases. */
  readonly lockClients: number;
  readonly keyCount: number;
  /** Prefix of every key. A long prefix makes records of several sectors, which can tear. */
  readonly keyPrefix: string;
  /** Interval between bursts of calls; undefined if clients call independently. */
  readonly burstIntervalMs: number | undefined;
  /** Period in which faults begin and clients pause between calls. */
  readonly safetyPhaseMs: number;
  /** Of the release that the cluster begins with; undefined in a run without an upgrade. */
  readonly earlierStateVersion: number | undefined;
  /** All faults drawn from the seed, sorted by time. */
  readonly faults: readonly Fault[];
  /** The sum of the steps that clocks take. */
  readonly clockJumpsMs: number;
  /** Indexes of the faults to inject. */
  readonly enabledFaults: readonly number[];
  readonly hasImpostor: boolean;
  readonly enablesAuth: boolean;
  readonly setsQuotas: boolean;
  readonly hasTrails: boolean;
}

const longPrefixWords = 80;
/** Every fifth seed has two more replicas. */
const additionalReplicas = { count: 2, everySeeds: 5 };
const memberChangesEverySeeds = 7;
/** Each slot ends a slice, and so does every second key of a command. Messages and requests arrive in the pauses. */
const tinySlices: SliceLimits = { items: 2, bytes: 1024, pauseMs: 2 };
const tinyRequestTable: KeptRequestLimits = {
  bytes: 600,
  blockBytes: 80,
  leastCount: 1,
  ageMs: 1000,
  aheadMs: 200,
};
const earlyUpgradeMs = [300, 3000] as const;
const minClients = 4;
const maxClients = 16;
/** Small segments are deleted sooner. */
const segmentBytes = { ofShortKeys: [8 * 1024, 16 * 1024], ofLongKeys: [8 * 1024, 64 * 1024] } as const;

export function drawPlan(options: SimulationOptions): Plan {
  const { engine, seed, groups = 1, archive = false, operations = defaultOperations } = options;
  const {
    changesMembers = groups === 1 && engine !== 'primary-backup' && seed % memberChangesEverySeeds === 0,
  } = options;
  const added = changesMembers ? additionalReplicas.count : replicasAddedFor(engine, seed);
  const replicas = (options.replicas ?? defaultReplicas) + (groups === 1 && !archive ? added : 0);
  const random = seededRandom(deriveSeed(seed, `plan of ${engine} with ${replicas}`));
  const safetyPhaseMs = random.between(12_000, 25_000) / (archive ? 1.7 : Math.min(2, groups));
  const clients = archive
    ? [{ operations, pipeline: 1, shortDeadlineShare: 0 }]
    : drawClients(operations, random);
  const hasLongKeys = random.below(3) === 0 && groups === 1;
  const sizes = segmentBytes[hasLongKeys ? 'ofLongKeys' : 'ofShortKeys'];
  const hasBursts = random.below(3) === 0;
  const faultPolicy =
    engine === 'primary-backup' && random.below(5) > 1 ? 'within-fault-model' : 'unrestricted';
  const drawnFaults = archive
    ? drawArchiveFaults(random, safetyPhaseMs)
    : drawFaults({ engine, replicas, groups, faultPolicy, changesMembers, safetyPhaseMs, random });
  const { faults, earlierStateVersion } = drawUpgrade(drawnFaults, seed);
  // Earlier state versions take no start, and replicas send ids without one to other groups. Such ids need a whole minute.
  const forgetsRequests =
    engine !== 'primary-backup' &&
    groups === 1 &&
    faults.every(({ kind }) => kind !== 'upgrade' && kind !== 'restore') &&
    deriveSeed(seed, 'request ids') % 3 > 0;
  const networkConditions = normalConditions(random);
  const clockDrift = random.below(2) === 0 ? 0 : 0.1;
  // A fast monotonic clock shortens the ages of ids, and the wall clock of a lone voter is a majority.
  const hasMajorityTime =
    clockDrift === 0 && !changesMembers && faults.every(({ kind }) => kind !== 'clock-jump');
  return {
    engine,
    seed,
    replicas,
    groups,
    faultPolicy,
    networkConditions,
    clockDrift,
    diskLatency: { syncLimitMs: random.between(0.5, 8), slowFraction: 0.02, slowSyncLimitMs: 60 },
    sessionParameters: {
      // Few enough for sessions to expire when others are opened.
      sessionLimit: clients.length + random.below(4),
      repliesLimitBytes: 64 * 1024,
      sessionRepliesLimitBytes: 8 * 1024,
      sequenceWindow: 32,
    },
    checkpointIntervalSlots: 8 + random.below(9),
    sliceLimits: deriveSeed(seed, 'slices') % 2 === 0 ? tinySlices : undefined,
    slotLimitBytes: deriveSeed(seed, 'slot limit') % 3 === 0 ? 1 : undefined,
    keptRequestLimits: forgetsRequests ? tinyRequestTable : undefined,
    checksForgottenStarts: forgetsRequests && hasMajorityTime,
    logLimits: { slots: 12 + random.below(25), bytes: 64 * 1024 },
    stateMemoryBytes:
      deriveSeed(seed, 'state file') % 2 === 0 ? 2000 + (deriveSeed(seed, 'memory') % 8000) : undefined,
    diskQueueBytes: faults.some(({ kind }) => kind === 'hung-disk') ? 32 * 1024 : undefined,
    segmentBytes: sizes[random.below(sizes.length)] ?? sizes[0],
    proposedLimits: drawLimits(engine, seed, hasLongKeys),
    clients,
    ...(groups === 1 ? drawStoreClients(engine, seed) : { storeClients: 1, lockClients: 2 }),
    keyCount: 3 + random.below(hasBursts ? 3 : 8),
    keyPrefix: hasLongKeys ? 'long '.repeat(longPrefixWords) : groups > 1 ? 'moving/' : '',
    burstIntervalMs: hasBursts ? random.between(100, 1500) : undefined,
    safetyPhaseMs,
    earlierStateVersion,
    faults,
    clockJumpsMs: faults.reduce((sum, fault) => sum + (fault.kind === 'clock-jump' ? fault.byMs : 0), 0),
    enabledFaults: options.onlyFaults ?? faults.map((_fault, index) => index),
    hasImpostor: options.hasImpostor ?? false,
    enablesAuth: engine !== 'primary-backup' && (options.enablesAuth ?? deriveSeed(seed, 'auth') % 4 === 0),
    setsQuotas:
      engine !== 'primary-backup' && (options.setsQuotas ?? deriveSeed(seed, 'prefix quotas') % 4 === 0),
    hasTrails:
      engine !== 'primary-backup' && !archive && (options.hasTrails ?? deriveSeed(seed, 'trails') % 2 === 0),
  };
}

/**
 * Half of the upgrades begin below the oldest version that serves clients. They come early in the run, so that clients get responses
 * afterwards, and a third of them is rolling by mistake.
 */
function drawUpgrade(faults: readonly Fault[], seed: number): Pick<Plan, 'faults' | 'earlierStateVersion'> {
  const upgrade = faults.find(({ kind }) => kind === 'upgrade');
  if (upgrade === undefined) return { faults, earlierStateVersion: undefined };
  const random = seededRandom(deriveSeed(seed, 'earlier software'));
  if (random.below(2) === 0) return { faults, earlierStateVersion: oldestServedVersion };
  const early: Fault = {
    ...upgrade,
    kind: 'upgrade',
    atMs: random.between(...earlyUpgradeMs),
    stopsAll: random.below(3) > 0,
  };
  const moved = faults
    .map((fault) => (fault === upgrade ? early : fault))
    .sort((one, other) => one.atMs - other.atMs);
  const unserved = stateVersions.minimum + random.below(oldestServedVersion - stateVersions.minimum);
  return { faults: moved, earlierStateVersion: unserved };
}

const replicasAddedFor = (engine: AnyEngineName, seed: number): number =>
  engine !== 'primary-backup' && deriveSeed(seed, 'replicas') % additionalReplicas.everySeeds === 0
    ? additionalReplicas.count
    : 0;

/** Locks are in every third seed, because more clients would make the runs slow. */
function drawStoreClients(engine: AnyEngineName, seed: number): Pick<Plan, 'storeClients' | 'lockClients'> {
  if (engine === 'primary-backup') return { storeClients: 0, lockClients: 0 };
  const hasLocks = deriveSeed(seed, 'locks') % 3 === 0;
  return hasLocks ? { storeClients: 1, lockClients: 2 } : { storeClients: 3, lockClients: 0 };
}

/** Every tenth seed has a quota of about the size that its state reaches. More would leave too few writes for the other checks. */
function drawLimits(engine: AnyEngineName, seed: number, hasLongKeys: boolean): LimitsProposal | undefined {
  if (engine === 'primary-backup' || deriveSeed(seed, 'has quota') % 10 !== 0) return undefined;
  const quotaBytes = (hasLongKeys ? 4000 : 2000) + (deriveSeed(seed, 'quota') % 1500);
  return { heapBytes: 2 ** 30, quotaBytes, keepsHistory: deriveSeed(seed, 'keeps history') % 4 === 0 };
}

/** Conditions while no fault is active. */
const normalConditions = (random: Random): NetworkConditions => ({
  lossRate: 0,
  duplicationRate: 0,
  delayLimitMs: random.between(1, 20),
  stragglerRate: random.below(3) === 0 ? 0.02 : 0,
  stragglerLimitMs: 300,
});

function drawClients(operations: number, random: Random): ClientPlan[] {
  // The minimum of two draws prefers few clients.
  const count =
    minClients +
    Math.min(random.below(maxClients - minClients + 1), random.below(maxClients - minClients + 1));
  return Array.from({ length: count }, (_client, index) => ({
    operations: Math.floor((operations + count - 1 - index) / count),
    pipeline: random.below(3) === 0 ? 2 + random.below(7) : 1,
    shortDeadlineShare: random.below(4) === 0 ? 0.2 : 0.03,
  }));
}
