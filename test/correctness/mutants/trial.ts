import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { Report, Task } from './report.js';

/** Result of running one mutant. */
export interface Trial {
  readonly caught: boolean;
  /** The check that detected the mutant, and its message; empty if it survived. */
  readonly check: string;
  readonly message: string;
  /** Number of seeds run, including the failed one. */
  readonly seeds: number;
  readonly seconds: number;
  /** Mutated code that was never executed, with its file. */
  readonly unexecuted: readonly string[];
}

/** A seed that takes longer is considered hung. */
const seedLimitMs = 120_000;
/** Simulations create many errors and short-lived objects. */
const simulationFlags = ['--stack-trace-limit=4', '--min-semi-space-size=64', '--max-semi-space-size=64'];
/** One seed is over before optimized code pays for its compilation. Test files expect `gc`, as under mocha. */
const singleSeedFlags = ['--stack-trace-limit=4', '--no-turbo-inlining', '--expose-gc'];
const subject = fileURLToPath(new URL('./subject.js', import.meta.url));

/**
 * Runs a mutant in a separate process until a seed fails.
 * @throws Error if the mutant cannot be run, for instance because the code has changed
 */
export function runTrial(task: Task): Promise<Trial> {
  return new Promise((resolve, reject) => {
    const beganMs = Date.now();
    // A test file counts as one seed, and its full form can exceed the limit for one.
    const env = { ...process.env, SYNOD_EXHAUSTIVE: '', SYNOD_SEED: String(task.firstSeed) };
    const child = fork(subject, {
      env,
      execArgv: task.seedLimit === 1 ? singleSeedFlags : simulationFlags,
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    let seeds = 0;
    let found: { readonly check: string; readonly message: string } | undefined;
    let unexecuted: readonly string[] = [];
    let broken: string | undefined = 'its process ended without a result';
    const abortHung = () => {
      found = { check: 'a seed finishes', message: `seed ${task.firstSeed + seeds - 1} hangs` };
      child.kill('SIGKILL');
    };
    let overdue = setTimeout(abortHung, seedLimitMs);
    child.on('message', (report: Report) => {
      switch (report.kind) {
        case 'begun':
          seeds += 1;
          clearTimeout(overdue);
          overdue = setTimeout(abortHung, seedLimitMs);
          break;
        case 'failed':
          found = report;
          break;
        case 'crashed':
          found ??= { check: 'no unhandled errors', message: report.message };
          break;
        case 'broken':
          broken = report.message;
          break;
        case 'ended':
          broken = undefined;
          unexecuted = report.unexecuted;
      }
    });
    child.on('error', reject);
    child.on('close', () => {
      clearTimeout(overdue);
      if (found === undefined && broken !== undefined) reject(new Error(`${task.mutant.name}: ${broken}`));
      else {
        const { check, message } = found ?? { check: '', message: '' };
        const seconds = (Date.now() - beganMs) / 1000;
        resolve({ caught: found !== undefined, check, message, seeds, seconds, unexecuted });
      }
    });
    child.send(task);
  });
}
