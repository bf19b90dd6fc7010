import { seedsOfRun } from '../../support/exhaustive.js';

type Test = (voters: number, seed: number) => Promise<void>;

/**
 * Returns a function that declares a test with three or five voters. Five cost twice as much, so the seed gives them every fifth test.
 * With SYNOD_SEEDS=5, each test has both sizes.
 */
export function voterCases(): (title: string, test: Test) => void {
  let declared = 0;
  return (title, test) => {
    declared += 1;
    for (const seed of seedsOfRun(1, 1)) {
      const voters = (seed + declared) % 5 === 0 ? 5 : 3;
      it(`${title} (${voters} voters, seed ${seed})`, () => test(voters, seed));
    }
  };
}
