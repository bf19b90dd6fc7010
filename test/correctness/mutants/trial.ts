import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { hangLimitMs } from '../../support/run-settings.js';
import type { Failure, Report, Task } from './report.js';

/** Result of running one mutant. */
export interface Trial {
  /** A hang or a timeout says nothing about the broken rule, and can be due to a busy machine. So it catches no mutant. */
  readonly verdict: 'caught' | 'timed out' | 'survived';
  /** The check that has failed, and its message; empty if the mutant survived. */
  readonly check: string;
  readonly message: string;
  /** The seed that began last. */
  readonly seed: number;
  /** The full title of the case that began last; empty for a simulation. */
  readonly testCase: string;
  /** Number of seeds run, including the failed one. */
  readonly seeds: number;
  readonly seconds: number;
  /** Mutated code that was never executed, with its file. */
  readonly unexecuted: readonly string[];
}

/** Simulations create many errors and short-lived objects. */
const simulationFlags = ['--stack-trace-limit=4', '--min-semi-space-size=64', '--max-semi-space-size=64'];
/** One seed is over before optimized code pays for its compilation. Test files expect `gc`, as under mocha. */
const singleSeedFlags = ['--stack-trace-limit=4', '--no-turbo-inlining', '--expose-gc'];
const subject = fileURLToPath(new URL('./subject.js', import.meta.url));
/** Each of the many processes loads the same modules. Node.js checks each entry against the mutated source. */
const compileCache = fileURLToPath(new URL('../../../mutants/compile-cache', import.meta.url));

const hang: Failure = { check: 'a seed or a case ends', message: 'it hangs', isTimeout: true };

function verdictOf(failure: Failure | undefined): Trial['verdict'] {
  if (failure === undefined) return 'survived';
  return failure.isTimeout ? 'timed out' : 'caught';
}

/**
 * Runs a mutant in a separate process until a seed fails.
 * @param limitMs a seed or a case that takes longer is considered hung
 * @throws Error if the mutant cannot be run, for instance because the code has changed
 */
export function runTrial(task: Task, limitMs = hangLimitMs): Promise<Trial> {
  return new Promise((resolve, reject) => {
    const beganMs = Date.now();
    // The short form of a test file must catch its mutants.
    const settings = { SYNOD_EXHAUSTIVE: '', SYNOD_SEEDS: undefined, SYNOD_SEED: String(task.firstSeed) };
    const child = fork(subject, {
      env: { ...process.env, ...settings, NODE_COMPILE_CACHE: compileCache },
      execArgv: task.seedLimit === 1 ? singleSeedFlags : simulationFlags,
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    let seeds = 0;
    let testCase = '';
    let failure: Failure | undefined;
    let unexecuted: readonly string[] | undefined;
    let broken: string | undefined;
    const overdue = setTimeout(() => {
      failure ??= hang;
      child.kill('SIGKILL');
    }, limitMs);
    child.on('message', (report: Report) => {
      overdue.refresh();
      switch (report.kind) {
        case 'seed begun':
          seeds += 1;
          break;
        case 'case begun':
          if (failure === undefined) testCase = report.title;
          break;
        case 'failed':
          failure ??= report.failure;
          break;
        case 'broken':
          broken = report.message;
          break;
        case 'ended':
          unexecuted = report.unexecuted;
      }
    });
    child.on('error', reject);
    child.on('close', (code, signal) => {
      clearTimeout(overdue);
      if (failure === undefined && unexecuted === undefined) {
        if (broken !== undefined || code !== 0) {
          reject(new Error(`${task.mutant.name}: ${broken ?? `its process ended with ${signal ?? code}`}`));
          return;
        }
        // The process has run out of events while it was waiting for a promise.
        failure = hang;
      }
      resolve({
        verdict: verdictOf(failure),
        check: failure?.check ?? '',
        message: failure?.message ?? '',
        seed: task.firstSeed + Math.max(0, seeds - 1),
        testCase,
        seeds,
        seconds: (Date.now() - beganMs) / 1000,
        unexecuted: unexecuted ?? [],
      });
    });
    child.send(task);
  });
}
