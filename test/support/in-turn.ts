import { seedsOfRun } from './exhaustive.js';

/**
 * One in `step` of the variants, in the full form of a test too. Consecutive seeds select different ones, so SYNOD_SEEDS=`step`
 * selects all.
 */
export function inTurn<Variant>(all: readonly Variant[], step = all.length): Variant[] {
  const seeds = seedsOfRun(1, 1);
  return all.filter((_, index) => seeds.some((seed) => (seed + index) % step === 0));
}
