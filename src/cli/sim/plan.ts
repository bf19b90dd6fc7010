import { availableParallelism } from 'node:os';
import type { AnyEngineName } from '../../replica/engine/engine.js';
import { drawPlan } from '../../sim/plan.js';
import { simulatedEngines } from '../../sim/seed-result.js';
import { requireWritable } from '../check/plan.js';
import { wrongUsage } from '../errors.js';
import { allEngines, highestSeed, votingEngines } from '../flags.js';
import type { SeedRequest } from './request.js';

export interface SimFlags {
  readonly engine: AnyEngineName | typeof allEngines;
  readonly seed?: number;
  readonly seeds: number;
  readonly from: number;
  readonly replicas: number;
  readonly groups?: number;
  readonly archive?: boolean;
  readonly operations: number;
  readonly steps?: number;
  readonly faults?: readonly number[];
  readonly jobs?: number;
  readonly trace?: boolean;
  readonly json?: boolean;
  readonly page?: string;
  readonly picture?: string;
  readonly record?: string;
  readonly totals?: string;
}

/** Size of each simulation. */
export type SimulationSize = Pick<SeedRequest, 'replicas' | 'groups' | 'archive' | 'operations' | 'steps'>;

export interface SeedsPlan {
  readonly kind: 'seeds';
  readonly engines: readonly AnyEngineName[];
  readonly from: number;
  readonly count: number;
  readonly size: SimulationSize;
  readonly jobs: number;
  /** File to which completed parts are appended. */
  readonly record: string | undefined;
}

export type SimPlan =
  | { readonly kind: 'totals'; readonly file: string }
  | {
      readonly kind: 'seed';
      readonly request: SeedRequest;
      readonly picture: string | undefined;
      readonly page: string | undefined;
    }
  | SeedsPlan;

/** @throws CommandFailure if the flags conflict */
export async function simPlan(flags: SimFlags): Promise<SimPlan> {
  const { engine, seed, seeds: count, from, replicas, groups, archive, operations, steps, record } = flags;
  if (flags.totals !== undefined) return { kind: 'totals', file: flags.totals };
  const needsVoting = groups !== undefined || archive === true;
  if (needsVoting && engine === 'primary-backup')
    throw wrongUsage(
      `${archive ? '--archive' : '--groups'} needs a voting engine: use --engine paxos or omnipaxos`,
    );
  const size = {
    replicas,
    operations,
    ...(groups === undefined ? {} : { groups }),
    ...(archive && { archive }),
    ...(steps === undefined ? {} : { steps }),
  };
  if (seed !== undefined) return await seedPlan(flags, seed, size);
  rejectSingleSeedFlags(flags);
  if (from + count - 1 > highestSeed) {
    throw wrongUsage(
      `--from ${from} --seeds ${count} exceeds the highest seed, ${highestSeed}: use --from ${highestSeed - count + 1} or lower`,
    );
  }
  await requireWritable('--record', record);
  return {
    kind: 'seeds',
    engines: engine === allEngines ? (needsVoting ? votingEngines : simulatedEngines) : [engine],
    from,
    count,
    size,
    jobs: flags.jobs ?? availableParallelism(),
    record,
  };
}

async function seedPlan(flags: SimFlags, seed: number, size: SimulationSize): Promise<SimPlan> {
  const { engine, faults, trace, picture, page } = flags;
  if (engine === allEngines) {
    throw wrongUsage(`--seed simulates a single engine: use --engine ${simulatedEngines.join(', ')}`);
  }
  await requireWritable('--picture', picture);
  await requireWritable('--page', page);
  const { length } = drawPlan({ engine, seed, ...size }).faults;
  const unknown = faults?.find((number) => number >= length);
  if (unknown !== undefined) {
    throw wrongUsage(
      `--faults ${unknown}: seed ${seed} has ${length} faults, numbered from 0 to ${length - 1}`,
    );
  }
  const request = {
    engine,
    seed,
    ...size,
    ...(faults === undefined ? {} : { onlyFaults: [...faults] }),
    isRepeated: true,
    isExplained: false,
    isTraced: trace ?? false,
  };
  return { kind: 'seed', request, picture, page };
}

/** @throws CommandFailure if a flag requires `--seed` */
function rejectSingleSeedFlags(flags: SimFlags): void {
  const flag = (['faults', 'trace', 'page', 'picture'] as const).find((name) => Boolean(flags[name]));
  if (flag !== undefined) throw wrongUsage(`--${flag} requires --seed: add --seed SEED, or omit --${flag}`);
}
