import { isExhaustive, seed } from './run-settings.js';

/** Declares a test of the soak tier within a file of another tier. */
export function itWhenExhaustive(title: string, test: Mocha.AsyncFunc): void {
  if (isExhaustive) it(title, test);
}

/** All variants in the soak tier, and otherwise one in `step`, as the seed selects. */
export const variantsOfRun = <Variant>(all: readonly Variant[], step = all.length): Variant[] =>
  all.filter((_, index) => isExhaustive || (seed + index) % step === 0);

/** Consecutive seeds that begin with the seed of the run. SYNOD_SEEDS overrides their number. */
export function seedsOfRun(shortCount: number, exhaustiveCount: number): number[] {
  const text = process.env['SYNOD_SEEDS'] ?? '';
  if (!/^([1-9]\d*)?$/.test(text))
    throw new RangeError(`SYNOD_SEEDS is "${text}"; write a whole number above 0`);
  const usualCount = isExhaustive ? exhaustiveCount : shortCount;
  return Array.from({ length: text === '' ? usualCount : Number(text) }, (_, offset) => seed + offset);
}
