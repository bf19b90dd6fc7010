import Mocha from 'mocha';
import { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { relative } from 'node:path';
import { failure, resultMark, type Result } from './result.js';

const { EVENT_RUN_END, EVENT_SUITE_END, EVENT_TEST_FAIL, EVENT_TEST_PASS } = Mocha.Runner.constants;

const print = (result: Result): void => console.log(resultMark + JSON.stringify(result));

/** mocha reports a dead worker only after the last file, so an interruption would lose that failure. */
function reportDeadWorker(message: unknown): void {
  if (!(message instanceof Object && 'process' in message && message.process instanceof ChildProcess)) return;
  message.process.once('exit', (code, signal) => {
    const isRequested = [0, 130, 143, 'SIGINT', 'SIGTERM', 'SIGHUP'].includes(code ?? signal ?? 0);
    if (!isRequested) print(failure('mocha', `a worker has exited with ${code ?? signal}`));
  });
}

/** Passes the result of each file to the runner, and prints the details of each failure at once. */
export default class Reporter extends Mocha.reporters.Base {
  #file: string | undefined;
  #passed = 0;
  #failed: { test: Mocha.Test; message: string }[] = [];
  #ms = 0;

  constructor(runner: Mocha.Runner, options: Mocha.MochaOptions) {
    super(runner, options);
    if (options.parallel === true) subscribe('child_process', reportDeadWorker);
    runner.on(EVENT_TEST_PASS, (test) => {
      this.#add(test);
      this.#passed += 1;
    });
    runner.on(EVENT_TEST_FAIL, (test, error: { message?: unknown }) => {
      this.#add(test);
      this.#failed.push({ test, message: String(error.message) });
    });
    // In parallel mode, the events of a file arrive together, and end with those of its own root suite.
    runner.on(EVENT_SUITE_END, (suite) => {
      if (suite.root) this.#report();
    });
    runner.once(EVENT_RUN_END, () => this.#report());
  }

  #add(test: Mocha.Test): void {
    // A root hook has no file, so its failure counts for the file of the tests before it.
    this.#file ??= test.file ?? undefined;
    this.#ms += test.duration ?? 0;
  }

  #report(): void {
    if (this.#passed + this.#failed.length === 0) return;
    if (this.#failed.length > 0) Mocha.reporters.Base.list(this.#failed.map(({ test }) => test));
    const result: Result = {
      name: this.#file === undefined ? 'mocha' : relative('build/test', this.#file).replace('.test.js', ''),
      passed: this.#passed,
      failures: this.#failed.map(({ test, message }) => `${test.fullTitle()}: ${message.slice(0, 300)}`),
      ms: this.#ms,
    };
    print(result);
    this.#file = undefined;
    this.#passed = 0;
    this.#failed = [];
    this.#ms = 0;
  }
}
