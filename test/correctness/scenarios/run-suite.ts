import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readTests, type RunRecord, type RunStore } from './run-store.js';

/** A suite and its compiled test files. */
export interface Suite {
  readonly name: string;
  readonly files: readonly string[];
  /** Repetitions within one run, for suites that repeat their tests themselves. */
  readonly rounds?: number;
  /** The engine, for suites that run on either. */
  readonly engine?: string;
  /** Whether the suite measures performance and must not run beside others. */
  readonly isAlone: boolean;
}

/** Longer runs are killed. */
const runLimitMs = 30 * 60_000;

const nodeWords = ['--enable-source-maps', '--expose-gc', 'node_modules/mocha/bin/mocha.js'];
// The configuration of the project would add all test files.
const mochaWords = ['--no-config', '--forbid-only', '--forbid-pending', '--timeout', '120000'];

interface Ended {
  /** Undefined if a signal ended the process. */
  readonly exitCode: number | undefined;
  readonly output: string;
}

function runMocha(suite: Suite, environment: Record<string, string>): Promise<Ended> {
  return new Promise((resolve, reject) => {
    const mocha = spawn(process.execPath, [...nodeWords, ...mochaWords, ...suite.files], {
      env: { ...process.env, ...environment },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const overdue = setTimeout(() => mocha.kill('SIGKILL'), runLimitMs);
    const output: Buffer[] = [];
    for (const stream of [mocha.stdout, mocha.stderr]) {
      stream.on('data', (bytes: Buffer) => output.push(bytes));
    }
    mocha.on('error', reject);
    mocha.on('close', (exitCode) => {
      clearTimeout(overdue);
      resolve({ exitCode: exitCode ?? undefined, output: Buffer.concat(output).toString() });
    });
  });
}

/** Runs a suite once in a new process with a random seed and stores the result. */
export async function runSuite(suite: Suite, store: RunStore): Promise<RunRecord> {
  const seed = randomInt(2 ** 31);
  const directory = mkdtempSync(join(tmpdir(), 'synod-run-'));
  try {
    const results = join(directory, 'results.jsonl');
    const startedAt = new Date();
    const settings = {
      SYNOD_SEED: String(seed),
      SYNOD_EXHAUSTIVE: '1',
      ...(suite.rounds === undefined ? {} : { SYNOD_ROUNDS: String(suite.rounds) }),
      ...(suite.engine === undefined ? {} : { SYNOD_ENGINE: suite.engine }),
    };
    const { exitCode, output } = await runMocha(suite, { ...settings, SYNOD_SCENARIO_RESULTS: results });
    const tests = readTests(results);
    const run: RunRecord = {
      suite: suite.name,
      seed,
      startedAt: startedAt.toISOString(),
      passed: exitCode === 0 && tests.length > 0 && tests.every(({ passed }) => passed),
      seconds: (Date.now() - startedAt.getTime()) / 1000,
      tests: tests.map(({ title, passed, seconds }) => ({ title, passed, seconds })),
    };
    // Suites with rounds print measurements, so their output is also kept after success.
    if (!run.passed || suite.rounds !== undefined) {
      const variables = Object.entries(settings).map(([name, value]) => `${name}=${value}`);
      const words = [...nodeWords, ...mochaWords, ...suite.files].join(' ');
      writeFileSync(
        store.outputPath(suite.name, seed),
        `${output}\nexit code ${exitCode}\nrun again: ${variables.join(' ')} node ${words}\n`,
      );
    }
    if (suite.rounds !== undefined) console.log(output);
    store.append(run);
    return run;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
