/** Derives from a seed what it runs: one shape of data, one change of it, and a few other features. */
import { createHash } from 'node:crypto';
import { MemoryPlan } from '../../../src/runtime/memory-plan.js';
import { seededRandom, type Random } from '../../../src/runtime/random.js';
import { heads, shuffled } from '../../correctness/scenarios/random-choices.js';
import { Data, shapes } from './data.js';
import { containerBytes, heapBytes, mebibyte, pick } from './draws.js';
import { changes } from './features/changes.js';
import { limits } from './features/limits.js';
import { methods } from './features/methods.js';
import { operations } from './features/operations.js';
import { pools } from './features/pools.js';
import { readers } from './features/readers.js';
import { stalledReaders } from './features/stalled-readers.js';
import { watches } from './features/watches.js';
import { writers } from './features/writers.js';
import type { Feature } from './load.js';

const companions = {
  ...watches,
  ...readers,
  ...writers,
  ...operations,
  methods,
  limits,
  pools,
  'stalled-readers': stalledReaders,
};
const drawnCompanions = 4;

export const featureNames = {
  data: Object.keys(shapes),
  changes: Object.keys(changes),
  others: Object.keys(companions),
};

export interface Choices {
  readonly groups: number;
  readonly isShort: boolean;
  /** If empty, the seed draws them. It also draws the data if none is named. */
  readonly features: readonly string[];
}

export type NamedFeature = readonly [name: string, run: Feature];

export interface Plan {
  readonly seed: number;
  readonly engine: string;
  readonly names: readonly string[];
  readonly data: Data;
  readonly changes: readonly NamedFeature[];
  readonly companions: readonly NamedFeature[];
  readonly flags: readonly string[];
  /** Whether the replicas know the limit of their memory, and fit their pools into it. */
  readonly isInContainer: boolean;
  readonly backupFormat: string;
  readonly durationMs: number;
  readonly scale: number;
}

/** Each purpose has its own numbers, so that a seed keeps its sizes when features are left out. */
export const randomFor = (seed: number, purpose: string): Random =>
  seededRandom(createHash('sha256').update(`${seed} ${purpose}`).digest().readInt32BE());

const fillsPools = (names: readonly string[]): boolean =>
  names.includes('pools') || names.includes('stalled-readers');

export function planOf(seed: number, { groups, isShort, features }: Choices): Plan {
  const random = randomFor(seed, 'plan');
  const drawnShape = pick(random, Object.entries(shapes));
  const drawn = [
    pick(random, featureNames.changes),
    ...shuffled(featureNames.others, random).slice(0, drawnCompanions),
  ];
  const names = features.length > 0 ? features : drawn;
  const chosenOf = <Value>(table: Record<string, Value>) =>
    Object.entries(table).filter(([name]) => names.includes(name));
  const [shapeName, drawShape] = chosenOf(shapes)[0] ?? drawnShape;

  const scale = isShort ? 1 / 32 : 1;
  const sizes = randomFor(seed, 'data');
  const data = new Data(sizes, drawShape(sizes), scale, groups);
  const engine = seed % 2 === 0 ? 'omnipaxos' : 'paxos';
  const flags: string[] = [];
  if (engine === 'omnipaxos') flags.push('--election-timeout', '1s');
  if (heads(randomFor(seed, 'history'))) flags.push('--keep-history');
  // Half of the smallest data would not reach a state file otherwise.
  if (isShort || groups > 1) flags.push('--state-memory-bytes', isShort ? '1MiB' : '24MiB');
  if (names.includes('quota'))
    flags.push('--quota-backend-bytes', String(Math.ceil(data.quotaBytes + (isShort ? 8 : 64) * mebibyte)));
  return {
    seed,
    engine,
    data,
    flags,
    scale,
    isInContainer: fillsPools(names),
    names: [...new Set([shapeName, ...names])],
    changes: chosenOf(changes),
    companions: chosenOf(companions),
    backupFormat: pick(randomFor(seed, 'backup'), ['synod', 'etcd']),
    durationMs: isShort ? 6000 : 25_000,
  };
}

/** What docs/operate/sizing.md asks for: twice the heap, and the peak of the memory plan if all pools are full at once with shards. */
export function memoryLimitOf({ names, data }: Plan): number {
  if (!fillsPools(names) || data.units.length === 1) return containerBytes;
  return mebibyte * Math.round(new MemoryPlan(heapBytes, containerBytes).peakBytes / mebibyte);
}
