import Mocha from 'mocha';
import { Coverage } from './coverage.js';
import { allEditsOf, type Mutant } from './mutant.js';
import type { Report, Task } from './report.js';
import { substitute } from './substitution.js';

/**
 * Process that runs one mutant. No module of build/src may be loaded before the substitutions are registered, so
 * static imports are limited to this folder.
 */

const root = new URL('../../../src/', import.meta.url).href;

const report = (message: Report): void => void process.send?.(message);

const describeError = (error: unknown): string =>
  error instanceof Error ? (error.stack ?? error.message) : String(error);

/** A failure outside the simulation. */
process.on('uncaughtException', (error) => {
  report({ kind: 'crashed', message: describeError(error) });
  if (process.connected) process.disconnect?.();
});

/** Returns the first failure of a test file. */
async function runTestFile(name: string) {
  const mocha = new Mocha({ bail: true, timeout: 0, reporter: Mocha.reporters.Base });
  // Mocha would load the file with `require`, which bypasses the substitutions.
  mocha.suite.emit('pre-require', globalThis, name, mocha);
  await import(`../../${name}.test.js`);
  return await new Promise<{ check: string; message: string } | undefined>((resolve) => {
    mocha
      .run(() => resolve(undefined))
      .on('fail', (test, error) => resolve({ check: test.fullTitle(), message: String(error) }));
  });
}

async function runSeed(mutant: Mutant, seed: number) {
  const { engine, replicas, hasImpostor, changesMembers = false, scenario, detectedBy } = mutant;
  if (detectedBy !== undefined) return await runTestFile(detectedBy);
  if (scenario !== undefined && engine !== 'primary-backup') {
    const { memberScenarios } = await import('../../sim/member-scenarios.js');
    const { groupScenarios } = await import('../../sim/group-scenarios.js');
    const { simulateSeats: seats } = await import('../../sim/seats/run.js');
    return await { ...memberScenarios, ...groupScenarios, seats }[scenario](engine, seed).then(
      () => undefined,
      (error: unknown) => ({ check: `scenario ${scenario}`, message: String(error) }),
    );
  }
  const { simulate } = await import('../../../src/sim/simulate.js');
  return await simulate({
    engine,
    replicas,
    groups: mutant.groups,
    archive: mutant.archive,
    seed,
    hasImpostor,
    changesMembers,
    enablesAuth: mutant.enablesAuth ?? false,
    setsQuotas: mutant.setsQuotas ?? false,
    hasTrails: mutant.hasTrails ?? false,
    hasTrace: false,
  }).then(
    ({ verdict }) => (verdict.kind === 'failed' ? verdict : undefined),
    // The checks of the simulator call the mutated code too, which can throw there.
    (error: unknown) => ({ check: 'no unhandled errors', message: describeError(error) }),
  );
}

async function runSeeds({ mutant, firstSeed, seedLimit }: Task): Promise<void> {
  const coverage = new Coverage(root);
  const edits = allEditsOf(mutant);
  // Coverage is slow, and only explains why a search has failed.
  let unexecuted = seedLimit > 1 ? edits : [];
  if (unexecuted.length > 0) await coverage.start();
  if (edits.length > 0) substitute(root, edits);
  for (let seed = firstSeed; seed < firstSeed + seedLimit; seed += 1) {
    report({ kind: 'begun', seed });
    const failure = await runSeed(mutant, seed);
    if (unexecuted.length > 0) {
      const now = await coverage.unexecuted(edits);
      unexecuted = unexecuted.filter((edit) => now.includes(edit));
      if (unexecuted.length === 0) await coverage.stop();
    }
    if (failure === undefined) continue;
    report({ kind: 'failed', seed, check: failure.check, message: failure.message });
    break;
  }
  report({ kind: 'ended', unexecuted: unexecuted.map(({ file, find }) => `${file}: ${find}`) });
}

process.once('message', (task: Task) => {
  runSeeds(task)
    .catch((error: unknown) => report({ kind: 'broken', message: describeError(error) }))
    .finally(() => process.connected && process.disconnect?.());
});
