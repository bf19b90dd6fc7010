export interface Case {
  readonly title: string;
  readonly run: () => Promise<void>;
}

/**
 * Declares tests that share nothing and mostly wait. While mocha waits for one, those after it already run, `width` at a time, so
 * long cases should come first.
 */
export function itSideBySide(width: number, cases: readonly Case[]): void {
  const runs = new Map<Case, Promise<void>>();
  let waiting: Case[] = [];

  function start(one: Case): Promise<void> {
    const run = runs.get(one) ?? one.run();
    runs.set(one, run);
    return run;
  }

  async function work(): Promise<void> {
    // The test of a case reports its failure.
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift())
      await Promise.allSettled([start(next)]);
  }

  for (const [index, one] of cases.entries())
    it(one.title, () => {
      if (runs.size === 0) {
        waiting = cases.slice(index);
        for (let worker = 0; worker < width; worker += 1) void work();
      }
      return start(one);
    });

  // With --grep or --bail, cases can be under way that no test has waited for.
  after(async () => {
    waiting = [];
    await Promise.allSettled(runs.values());
  });
}
