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

const reportFailure = (check: string, message: string, isTimeout = false): void =>
  report({ kind: 'failed', failure: { check, message, isTimeout } });

/** Ends the process once the report is sent, because a failed test can leave servers and timers behind. */
const finish = (message: Report): void => void process.send?.(message, () => process.exit());

/** A failure outside the simulation. */
process.on('uncaughtException', (error) => {
  reportFailure('no unhandled errors', describeError(error));
  // While mocha listens too, it ends the case, and its hooks clean up.
  if (process.listenerCount('uncaughtException') === 1) finish({ kind: 'ended', unexecuted: [] });
});

/** Whether mocha has given up on a case, or a test with real clocks has waited in vain. */
function isTimeout(file: string, error: unknown): boolean {
  if (error instanceof Error && 'code' in error && error.code === 'ERR_MOCHA_TIMEOUT') return true;
  return file.endsWith('.real') && /not within \d+ ms|deadline.exceeded|timed out/i.test(String(error));
}

/** Runs a test file until its first failure, and returns whether there was one. */
async function runTestFile(name: string, { onlyCase = '', skippedCases = [] }: Task): Promise<boolean> {
  const skipped = skippedCases.map((title) => `(?!${RegExp.escape(title)})`).join('');
  const grep = new RegExp(`^${skipped}${RegExp.escape(onlyCase)}`);
  const mocha = new Mocha({ bail: true, grep, timeout: 0, reporter: Mocha.reporters.Base });
  // Mocha would load the file with `require`, which bypasses the substitutions.
  mocha.suite.emit('pre-require', globalThis, name, mocha);
  // Without it, the property tests would draw a new seed in each run.
  await import('../../setup.js');
  await import(`../../${name}.test.js`);
  const onBegun = (part: Mocha.Suite | Mocha.Test) => report({ kind: 'case begun', title: part.fullTitle() });
  return await new Promise((resolve) => {
    mocha
      .run((failures) => resolve(failures > 0))
      .on('suite', onBegun)
      .on('test', onBegun)
      .on('fail', (test, error) => reportFailure(test.fullTitle(), String(error), isTimeout(name, error)));
  });
}

async function simulateSeed(mutant: Mutant, seed: number) {
  const { engine, replicas, hasImpostor, changesMembers = false, scenario } = mutant;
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

/** Reports the failure of a seed, and returns whether there was one. */
async function runSeed(task: Task, seed: number): Promise<boolean> {
  const { mutant } = task;
  if (mutant.detectedBy !== undefined) return await runTestFile(mutant.detectedBy, task);
  const failure = await simulateSeed(mutant, seed);
  if (failure !== undefined) reportFailure(failure.check, failure.message);
  return failure !== undefined;
}

async function runSeeds(task: Task): Promise<void> {
  const { mutant, firstSeed, seedLimit } = task;
  const coverage = new Coverage(root);
  const edits = allEditsOf(mutant);
  // Coverage is slow, and only explains why a search has failed.
  let unexecuted = seedLimit > 1 ? edits : [];
  if (unexecuted.length > 0) await coverage.start();
  if (edits.length > 0) substitute(root, edits);
  for (let seed = firstSeed; seed < firstSeed + seedLimit; seed += 1) {
    report({ kind: 'seed begun' });
    const hasFailed = await runSeed(task, seed);
    if (unexecuted.length > 0) {
      const now = await coverage.unexecuted(edits);
      unexecuted = unexecuted.filter((edit) => now.includes(edit));
      if (unexecuted.length === 0) await coverage.stop();
    }
    if (hasFailed) break;
  }
  finish({ kind: 'ended', unexecuted: unexecuted.map(({ file, find }) => `${file}: ${find}`) });
}

process.once('message', (task: Task) => {
  runSeeds(task).catch((error: unknown) => finish({ kind: 'broken', message: describeError(error) }));
});
