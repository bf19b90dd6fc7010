/** The command behind `make stress`. */
import { Command, InvalidArgumentError, Option } from 'commander';
import { randomInt } from 'node:crypto';
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { mebibyte } from './draws.js';
import { featureNames, memoryLimitOf, planOf } from './plan.js';
import { runSeed } from './seed.js';
import { Verdict } from './verdict.js';

const logsRoot = 'build/stress';

function wholeNumber(text: string): number {
  if (!/^\d{1,10}$/.test(text)) throw new InvalidArgumentError('It must be a whole number.');
  return Number(text);
}

function featureName(name: string): string {
  if (!Object.values(featureNames).flat().includes(name))
    throw new InvalidArgumentError(`There is no feature "${name}"; see --help.`);
  return name;
}

function builtCheckout(path: string): string {
  if (!existsSync(join(path, 'build/src/cli/main.js')))
    throw new InvalidArgumentError('It must be a checkout in which make build has run.');
  return path;
}

const options = new Command('make stress')
  .description('Drives real replicas with a small heap hard. Without options, it runs one fresh seed.')
  .option('--seed <list>', 'comma-separated seeds; even ones run omnipaxos, and odd ones paxos', (text) =>
    text.split(',').map(wholeNumber),
  )
  .addOption(
    new Option('--minutes <count>', 'start fresh seeds for this long')
      .argParser(wholeNumber)
      .conflicts('seed'),
  )
  .addOption(new Option('--groups <count>', 'groups of three replicas').choices(['1', '2']).default('1'))
  .option('--features <list>', 'comma-separated features, instead of those that the seed draws', (text) =>
    text.split(',').map(featureName),
  )
  .option('--build <directory>', 'run the replicas of another built checkout', builtCheckout)
  .option('--short', 'little data and time, as in CI')
  .option('--verbose', 'print each step, and keep the logs of passed seeds too')
  .addHelpText(
    'after',
    [
      '\nFeatures:',
      ...Object.entries(featureNames).map(([kind, names]) => `  ${kind}: ${names.join(', ')}`),
    ].join('\n'),
  )
  .parse()
  .opts<{
    seed?: number[];
    minutes?: number;
    groups: string;
    features?: string[];
    build?: string;
    short?: true;
    verbose?: true;
  }>();

function* seeds(): Generator<number> {
  if (options.seed !== undefined) return yield* options.seed;
  const endMs = performance.now() + 60_000 * (options.minutes ?? 0);
  do yield randomInt(2 ** 31);
  while (performance.now() < endMs);
}

function commandFor(seed: number, features: readonly string[]): string {
  const words = [`--seed ${seed}`, `--groups ${options.groups}`, `--features ${features.join(',')}`];
  if (options.short) words.push('--short');
  if (options.build !== undefined) words.push(`--build ${options.build}`);
  return `make stress ARGS='${words.join(' ')}'`;
}

const figuresOf = (verdicts: readonly Verdict[]): string => {
  const memoryBytes = Math.max(...verdicts.map(({ peakMemoryBytes }) => peakMemoryBytes));
  const freezeMs = Math.max(...verdicts.map(({ longestFreezeMs }) => longestFreezeMs));
  const writeMs = Math.max(...verdicts.map(({ longestWriteMs }) => longestWriteMs));
  return `peak anonymous memory ${Math.round(memoryBytes / mebibyte)} MiB, at most ${(freezeMs / 1000).toFixed(1)} s of CPU time without a response, and ${Math.round(writeMs / 1000)} s without a write`;
};

const verdicts: Verdict[] = [];
const summaries: string[] = [];
const interruption = new AbortController();

async function runAndReport(seed: number): Promise<void> {
  const plan = planOf(seed, {
    groups: Number(options.groups),
    isShort: options.short ?? false,
    features: options.features ?? [],
  });
  const logsPath = mkdtempSync(join(logsRoot, `${seed}-`));
  const startMs = performance.now();
  const elapsed = () => `${((performance.now() - startMs) / 1000).toFixed(0)} s`;
  const verdict: Verdict = new Verdict((text) => {
    if (verdict.signal.aborted) return;
    appendFileSync(join(logsPath, 'steps.log'), `${new Date().toISOString()} ${text}\n`);
    if (options.verbose) console.log(`  ${elapsed()}: ${text}`);
  }, memoryLimitOf(plan));
  verdicts.push(verdict);
  console.log(`seed ${seed}: ${plan.engine}; ${plan.names.join(', ')}`);
  await runSeed(plan, options.build ?? '.', logsPath, verdict);

  const failures = [...verdict.failures.values()];
  writeFileSync(
    join(logsPath, 'calls.log'),
    [...verdict.outcomes]
      .map(([name, count]) => `${name} ${count}\n`)
      .sort()
      .join(''),
  );
  console.log(
    `seed ${seed}: ${failures.length === 0 ? 'passed' : 'FAILED'} after ${elapsed()}; ${figuresOf([verdict])}`,
  );
  if (failures.length === 0) {
    if (!options.verbose) rmSync(logsPath, { recursive: true });
    return;
  }
  for (const { cause, log } of failures)
    console.log(`  ${cause}\n${log.replaceAll(/^/gm, '    ')}`.trimEnd());
  const advice = `     repeat: ${commandFor(seed, plan.names)}\n     logs: ${logsPath}`;
  console.log(advice);
  summaries.push(`seed ${seed}: ${failures.map(({ cause }) => cause).join('; ')}\n${advice}`);
}

// The replicas must not outlive this process.
for (const event of ['SIGINT', 'SIGTERM', 'SIGHUP', 'uncaughtException']) {
  process.on(event, (cause: unknown) => {
    interruption.abort();
    verdicts.at(-1)?.fail(`interrupted by ${cause instanceof Error ? String(cause.stack) : event}`);
  });
}

mkdirSync(logsRoot, { recursive: true });
for (const seed of seeds()) {
  await runAndReport(seed);
  if (interruption.signal.aborted) break;
}
console.log(`\n  ${verdicts.length - summaries.length} passing; ${figuresOf(verdicts)}`);
if (summaries.length > 0) console.log(`  ${summaries.length} failing`);
for (const [index, summary] of summaries.entries()) console.log(`  ${index + 1}) ${summary}`);
process.exit(summaries.length > 0 || interruption.signal.aborted ? 1 : 0);
