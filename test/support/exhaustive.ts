import { isExhaustive, seed } from './run-settings.js';

/** Declares a test of the soak tier within a file of another tier. */
export function itWhenExhaustive(title: string, test: Mocha.AsyncFunc): void {
  if (isExhaustive) it(title, test);
}

/** All variants in the soak tier, and otherwise one in `step`, as the seed selects. */
export const variantsOfRun = <Variant>(all: readonly Variant[], step = all.length): Variant[] =>
  all.filter((_, index) => isExhaustive || (seed + index) % step === 0);
