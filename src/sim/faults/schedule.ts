import type { AnyEngineName } from '../../replica/engine/engine.js';
import type { Random } from '../../runtime/random.js';
import type { CrashKind } from '../core/machine.js';
import {
  partitionShapes,
  type CrashMoment,
  type Fault,
  type FaultKind,
  type FaultPolicy,
  type Victim,
} from './fault.js';

/** Draws a number whose logarithm is uniformly distributed. */
export const logUniform = (random: Random, low: number, high: number): number =>
  Math.exp(random.between(Math.log(low), Math.log(high)));

export interface FaultScheduleOptions {
  readonly engine: AnyEngineName;
  readonly replicas: number;
  /** Default 1. */
  readonly groups?: number;
  readonly faultPolicy: FaultPolicy;
  readonly changesMembers: boolean;
  /** Period in which faults begin. */
  readonly safetyPhaseMs: number;
  readonly random: Random;
}

/** A kind of fault with its relative frequency and its range of durations. */
interface FaultGenerator {
  readonly weight: number;
  readonly durationMs: readonly [number, number];
  readonly draw: (random: Random) => FaultKind;
}

const minFaults = 10;
const maxFaults = 16;

const victim = (random: Random): Victim => ({
  preferLeader: random.below(2) === 0,
  index: random.below(1000),
});
const moments: readonly CrashMoment[] = ['at-once', 'syncing', 'syncing', 'sending', 'replying'];

/**
 * Draws how and when servers end. A kill during a sync would have no effect on the sync, so that moment implies power
 * loss.
 */
const crash = (random: Random): { readonly crashKind: CrashKind; readonly moment: CrashMoment } => {
  const moment = moments[random.below(moments.length)] ?? 'at-once';
  return { moment, crashKind: moment === 'syncing' || random.below(2) === 0 ? 'power' : 'kill' };
};

/** Faults for every engine. */
const commonFaults: readonly FaultGenerator[] = [
  {
    weight: 8,
    durationMs: [300, 5000],
    draw: (random) => ({
      kind: 'partition',
      shape: partitionShapes[random.below(partitionShapes.length)] ?? 'full',
      victim: victim(random),
    }),
  },
  {
    weight: 3,
    durationMs: [500, 5000],
    draw: (random) => ({
      kind: 'degraded-network',
      conditions: {
        lossRate: random.between(0, 0.3),
        duplicationRate: random.between(0, 0.3),
        delayLimitMs: random.between(1, 150),
        stragglerRate: random.between(0, 0.1),
        stragglerLimitMs: random.between(100, 5000),
      },
    }),
  },
  {
    weight: 6,
    durationMs: [10, 10_000],
    draw: (random) => ({
      kind: 'crash',
      ...crash(random),
      victim: victim(random),
    }),
  },
  { weight: 3, durationMs: [100, 60_000], draw: (random) => ({ kind: 'pause', victim: victim(random) }) },
  {
    weight: 1,
    durationMs: [0, 0],
    draw: (random) => ({ kind: 'clock-jump', byMs: logUniform(random, 10, 60_000), victim: victim(random) }),
  },
];

/** Faults for machines with disks. */
const diskFaults: readonly FaultGenerator[] = [
  {
    weight: 3,
    durationMs: [10, 1500],
    draw: (random) => ({
      kind: 'crash-all',
      ...crash(random),
      victim: victim(random),
    }),
  },
  {
    weight: 2,
    durationMs: [500, 4000],
    draw: (random) => ({
      kind: 'slow-disk',
      slowSyncLimitMs: random.between(50, 1000),
      victim: victim(random),
    }),
  },
  { weight: 1, durationMs: [200, 2000], draw: (random) => ({ kind: 'sync-error', victim: victim(random) }) },
  { weight: 1, durationMs: [500, 5000], draw: (random) => ({ kind: 'full-disk', victim: victim(random) }) },
];

/** Losses of data and actions of an operator. They rely on one voter on each machine. */
const faultsOfFixedSize: readonly FaultGenerator[] = [
  { weight: 1, durationMs: [50, 1500], draw: (random) => ({ kind: 'damage', victim: victim(random) }) },
  {
    weight: 1,
    durationMs: [50, 1500],
    draw: (random) => ({ kind: 'lost-directory', victim: victim(random) }),
  },
  { weight: 1.5, durationMs: [300, 5000], draw: (random) => ({ kind: 'restore', victim: victim(random) }) },
  { weight: 1.5, durationMs: [10, 5000], draw: () => ({ kind: 'upgrade' }) },
  { weight: 3, durationMs: [0, 0], draw: (random) => ({ kind: 'replace', victim: victim(random) }) },
];

/** Names of messages between replicas, by engine. Frequent entries are drawn more often. */
const messageNames: Record<AnyEngineName, readonly string[]> = {
  paxos: [
    'prepare',
    'prepare reply',
    'accept',
    'accept reply',
    'decide',
    'decide',
    'learn',
    'reach',
    'reach reply',
    'submit',
    'submit reply',
    'hello',
  ],
  omnipaxos: ['exchange', 'exchange back', 'hello'],
  'primary-backup': [],
};

const messageFaults = (engine: AnyEngineName): readonly FaultGenerator[] => {
  const names = messageNames[engine];
  const draw = (random: Random): FaultKind => ({
    kind: 'message-interference',
    name: names[random.below(names.length)] ?? '',
    effect:
      random.below(2) === 0
        ? { isLost: true, extraDelayMs: 0 }
        : { isLost: false, extraDelayMs: logUniform(random, 50, 1000) },
  });
  return names.length === 0 ? [] : [{ weight: 4, durationMs: [300, 5000], draw }];
};

const sessionFaults: readonly FaultGenerator[] = [
  {
    weight: 1,
    durationMs: [0, 0],
    draw: (random) => ({ kind: 'session-flood', count: 2 + random.below(8) }),
  },
];

/** Draws the faults of one run, sorted by time. Faults outside an engine's fault model are never drawn for it. */
export function drawFaults(options: FaultScheduleOptions): Fault[] {
  const { engine, groups = 1, faultPolicy, changesMembers, safetyPhaseMs, random } = options;
  const generators = [
    ...commonFaults,
    ...sessionFaults,
    ...messageFaults(engine),
    ...(engine === 'primary-backup' ? [] : diskFaults),
    ...(engine === 'primary-backup' || changesMembers || groups > 1 ? [] : faultsOfFixedSize),
  ];
  const count = minFaults + random.below(maxFaults - minFaults + 1);
  const faults = Array.from({ length: count }, (): Fault => {
    const generator = pickWeighted(generators, random);
    const [low, high] = generator.durationMs;
    return {
      atMs: random.between(0, 0.9 * safetyPhaseMs),
      durationMs: high === 0 ? 0 : logUniform(random, low, high),
      seed: random.below(2 ** 31),
      ...generator.draw(random),
    };
  });
  if (changesMembers) faults[0] = { kind: 'change-members', atMs: 0, durationMs: safetyPhaseMs, seed: 0 };
  const possible = engine === 'primary-backup' ? faults.map(withoutSyncMoment) : faults.map(withHangs);
  const restricted = faultPolicy === 'within-fault-model' ? possible.map(withinFaultModel) : possible;
  return restricted.sort((one, other) => one.atMs - other.atMs);
}

const hangingPrefixes = ['', '', 'snapshot-', 'state-'];

/** Turns every fourth slow disk into one that hangs, for long enough that the replica reacts. */
function withHangs(fault: Fault): Fault {
  if (fault.kind !== 'slow-disk' || fault.seed % 4 !== 0) return fault;
  const { atMs, durationMs, seed } = fault;
  const filePrefix = hangingPrefixes[(seed / 4) % hangingPrefixes.length] ?? '';
  return { kind: 'hung-disk', filePrefix, victim: fault.victim, atMs, durationMs: 8 * durationMs, seed };
}

/** An engine without disks has no syncs to wait for. */
const withoutSyncMoment = (fault: Fault): Fault =>
  fault.kind === 'crash' && fault.moment === 'syncing' ? { ...fault, moment: 'at-once' } : fault;

/** Higher rates would make a server appear failed. */
const restrictedRateFactor = 0.25;

/**
 * Degraded conditions affect all servers at once and cannot wait for the fault model, so they must stay below the
 * level of a failure.
 */
function withinFaultModel(fault: Fault): Fault {
  if (fault.kind !== 'degraded-network') return fault;
  const { lossRate, stragglerRate } = fault.conditions;
  const conditions = {
    ...fault.conditions,
    lossRate: lossRate * restrictedRateFactor,
    stragglerRate: stragglerRate * restrictedRateFactor,
  };
  return { ...fault, conditions };
}

function pickWeighted(generators: readonly FaultGenerator[], random: Random): FaultGenerator {
  const sum = generators.reduce((total, { weight }) => total + weight, 0);
  let left = random.between(0, sum);
  const picked = generators.find(({ weight }) => (left -= weight) < 0) ?? generators[0];
  if (picked === undefined) throw new RangeError('there are no faults to choose from');
  return picked;
}
