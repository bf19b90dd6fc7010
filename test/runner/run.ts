/** The command behind `make test`, `make test-real` and `make test-all`: `run.js TARGET [PATTERN...]`. */
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync, statSync } from 'node:fs';
import { seed } from '../support/run-settings.js';
import { filesOf, kindOf, targets, toolsOf, type Kind } from './files.js';
import { Journal, type Run } from './journal.js';
import { runMocha } from './mocha.js';
import type { Result } from './result.js';

const interruption = new AbortController();

function fail(message: string): never {
  interruption.abort();
  console.error(message);
  process.exit(1);
}

process.on('uncaughtException', (error) => fail(error.message));
const [targetName, ...patterns] = process.argv.slice(2);
const target = targets.find((name) => name === targetName) ?? fail(`name one of: ${targets.join(' ')}`);
const files = filesOf(target, patterns);

const settings = Object.entries(process.env)
  .map((entry) => entry.join('='))
  .filter((entry) => entry.startsWith('SYNOD_'))
  .toSorted();
const journal = target === 'test-all' ? new Journal([...patterns, ...settings]) : undefined;
const run: Run = journal?.read() ?? {
  seed,
  startDateMs: Date.now(),
  elapsedMs: 0,
  results: [],
};
const earlierMs = run.elapsedMs;
const pending = files.filter((name) => !run.results.some((result) => result.name === name));

function record(result: Result): void {
  // The signal also ends the processes of the tests, so a later failure means nothing.
  if (interruption.signal.aborted) return;
  run.results.push(result);
  run.elapsedMs = earlierMs + performance.now();
  journal?.write(run);
  const { name, passed, failures, ms } = result;
  const progress = `${String(run.results.length).padStart(4)}/${files.length}`;
  const outcome = failures.length === 0 ? `${passed} passed` : `${passed} passed, ${failures.length} FAILED`;
  console.log(`${progress}  ${name.padEnd(52)} ${outcome.padEnd(12)} ${(ms / 1000).toFixed(1)} s`);
}

async function runFiles(kind: Kind, names = pending.filter((name) => kindOf(name) === kind)): Promise<void> {
  if (names.length === 0 || interruption.signal.aborted) return;
  for await (const result of runMocha(kind, names, interruption.signal)) record(result);
}

/** Isolated files mostly wait, so one of them runs beside the others, and two at the end. */
async function runPending(): Promise<void> {
  const isolated = pending.filter((name) => kindOf(name) === 'isolated').values();
  const runIsolated = async (): Promise<void> => {
    for (const name of isolated) await runFiles('isolated', [name]);
  };
  // Most of what the gate leaves out has real processes, so these files can show a failure soonest.
  const isRealFirst = target === 'test-all';
  if (isRealFirst) await runFiles('real');
  const runOthers = async (): Promise<void> => {
    for (const kind of ['deterministic', 'lab'] as const) await runFiles(kind);
    if (!isRealFirst) await runFiles('real');
    await runIsolated();
  };
  await Promise.all([runOthers(), runIsolated()]);
}

/** A process can crash without failing its test. */
function crashes(): string[] {
  const paths = globSync('build/crashes/*.log').filter((path) => statSync(path).mtimeMs >= run.startDateMs);
  for (const path of paths) console.log(`${path} ends with:\n${readFileSync(path, 'utf8').slice(-6000)}`);
  return paths.map((path) => `${path}: a process has crashed`);
}

function printTotals(): void {
  const failures = [
    ...run.results.flatMap(({ name, failures: all }) => all.map((failure) => `${name}: ${failure}`)),
    ...crashes(),
  ];
  for (const failure of failures) console.log(`FAILED ${failure.replaceAll(/\s+/g, ' ')}`);
  const passed = run.results.reduce((sum, result) => sum + result.passed, 0);
  const minutes = (run.elapsedMs / 60_000).toFixed(1);
  console.log(
    `${files.length} files, seed ${run.seed}, ${minutes} min: ${passed} passed, ${failures.length} failed`,
  );
  if (failures.length > 0) process.exitCode = 1;
}

const tools = toolsOf(pending);
if (tools.length > 0 && spawnSync('make', ['--jobs', '2', ...tools], { stdio: 'inherit' }).status !== 0)
  fail('The programs that these tests need could not be built.');

process.env['SYNOD_SEED'] = String(run.seed);
if (target === 'test-all') process.env['SYNOD_EXHAUSTIVE'] = '1';
console.log(`SYNOD_SEED=${run.seed}`);
if (pending.length < files.length) console.log(`continuing after ${files.length - pending.length} files`);
for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM']) process.once(signal, () => interruption.abort());
await runPending();
if (interruption.signal.aborted) fail(journal ? 'Interrupted; the same command continues.' : 'Interrupted.');
printTotals();
journal?.remove();
