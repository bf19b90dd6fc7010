import Mocha from 'mocha';
import { relative, resolve } from 'node:path';

const { EVENT_RUN_END, EVENT_SUITE_END, EVENT_TEST_FAIL, EVENT_TEST_PASS } = Mocha.Runner.constants;
const root = resolve('build/test');

type Run = (done?: (failures: number) => void, parameters?: { files: string[] }) => Mocha.Runner;

/** Prints a line per finished test file with the progress of the run, and all failures at the end. */
export default class ProgressReporter extends Mocha.reporters.Base {
  readonly #files = new Map<string, { passed: number; failed: number; ms: number }>();
  #finished = 0;

  constructor(runner: Mocha.Runner, options: Mocha.MochaOptions) {
    super(runner, options);
    let total = 0;
    // mocha passes the list of files to the runner only, after it has created the reporter.
    const run: Run = runner.run.bind(runner);
    const countFiles: Run = (done, parameters) => {
      total = parameters?.files.length ?? 0;
      return run(done, parameters);
    };
    runner.run = countFiles;
    runner.on(EVENT_TEST_PASS, (test) => this.#add(test, 'passed'));
    runner.on(EVENT_TEST_FAIL, (test, error: { message?: unknown }) => {
      this.#add(test, 'failed');
      // The full report comes last, and an interrupted run has none.
      console.log(`FAILED ${test.fullTitle()}: ${String(error.message).slice(0, 500)}`);
    });
    runner.on(EVENT_SUITE_END, (suite) => {
      if (!suite.root) return;
      for (const [file, { passed, failed, ms }] of this.#files) {
        this.#finished += 1;
        const progress = `${String(this.#finished).padStart(4)}/${total}`;
        const outcome = failed === 0 ? `${passed} passed` : `${passed} passed, ${failed} FAILED`;
        const name = relative(root, file).replace(/\.test\.js$/, '');
        console.log(`${progress}  ${name.padEnd(52)} ${outcome.padEnd(12)} ${(ms / 1000).toFixed(1)} s`);
      }
      this.#files.clear();
    });
    runner.once(EVENT_RUN_END, () => this.epilogue());
  }

  #add(test: Mocha.Test, outcome: 'passed' | 'failed'): void {
    const file = test.file ?? '';
    const counts = this.#files.get(file) ?? { passed: 0, failed: 0, ms: 0 };
    counts[outcome] += 1;
    counts.ms += test.duration ?? 0;
    this.#files.set(file, counts);
  }
}
