import { readFileSync, writeFileSync } from 'node:fs';
import { cpus, totalmem, type } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import { parseOptions, type Options } from './options.js';
import { describeLoad, stagesOf, type Load } from './plan.js';
import { writePage } from './report/page.js';
import { describeRun } from './report/summary.js';
import { tablesOf, toText } from './report/tables.js';
import { Results, type Sample, type SystemResults } from './results.js';
import { runStage, type StageResult } from './run.js';
import { measureSyncMs } from './systems/disk.js';
import { buildGoProgram, checkH2load, MissingProgramError } from './systems/programs.js';
import { selectBaseline, selectSystem } from './systems/select.js';
import type { System } from './systems/system.js';
import { Workspace } from './systems/workspace.js';

const progress = (text: string) => void process.stderr.write(`${text}\n`);

/** Returns undefined if a program is missing and the options allow that. */
function unlessMissing<Value>({ skipMissing }: Options, find: () => Value): Value | undefined {
  try {
    return find();
  } catch (error) {
    if (!(skipMissing && error instanceof MissingProgramError)) throw error;
    progress(`skipped: ${error.message}`);
    return undefined;
  }
}

/** Each system is followed by its baseline, so that the two are measured close together. */
function selectSystems(workspace: Workspace, options: Options): readonly System[] {
  const { systems, baseline, checkout } = options;
  return systems
    .flatMap((name) => [
      unlessMissing(options, () => selectSystem(workspace, name, checkout)),
      baseline === undefined ? undefined : selectBaseline(workspace, name, baseline),
    ])
    .filter((system) => system !== undefined);
}

/** Builds etcd's Go client if it is needed. Without the client, the fresh loads are left out. */
function selectLoads(systems: readonly System[], options: Options): readonly Load[] {
  const warm = options.loads.filter(({ kind }) => kind !== 'fresh');
  if (warm.length > 0) checkH2load();
  const needsClient = warm.length < options.loads.length && systems.some(({ hasEtcdApi }) => hasEtcdApi);
  return needsClient && unlessMissing(options, () => buildGoProgram('load')) !== undefined
    ? options.loads
    : warm;
}

function describeSample(load: Load, { perSecond, cpuMicroseconds, failed }: Sample): string {
  const errors = failed === 0 ? '' : `, ${failed} FAILED`;
  const figures = `${perSecond.toFixed(0).padStart(7)}/s, ${cpuMicroseconds?.toFixed(0) ?? '?'} µs of CPU time${errors}`;
  return `  ${describeLoad(load).padEnd(40)} ${figures}`;
}

const describeMachine = (): string =>
  `${type()}, ${cpus().length} CPUs (${cpus()[0]?.model.trim() ?? 'unknown model'}), ` +
  `${(totalmem() / 2 ** 30).toFixed(0)} GiB of memory, Node.js ${process.version}`;

/** A system with the results of its stages, for each round. */
interface Subject {
  readonly system: System;
  readonly rounds: StageResult[][];
}

function resultsOf(
  { system: { kind, name, version }, rounds }: Subject,
  loads: readonly Load[],
): SystemResults {
  const stages = rounds.flat();
  const measured = stages.flatMap(({ samples }) => samples);
  const samplesOf = (load: Load) =>
    measured.filter((each) => isDeepStrictEqual(each.load, load)).map(({ sample }) => sample);
  return {
    ...{ kind, name, version },
    series: loads
      .map((load) => ({ load, samples: samplesOf(load) }))
      .filter(({ samples }) => samples.length > 0),
    peakBytes: rounds.map((round) => Math.max(...round.map(({ peakBytes }) => peakBytes))),
    pausesMs: stages.flatMap(({ pauseMs }) => pauseMs ?? []),
  };
}

async function measure(workspace: Workspace, options: Options): Promise<Results> {
  const { rounds, seconds, heavyWriteSeconds, timeLimit = Infinity, json } = options;
  const systems = selectSystems(workspace, options);
  const loads = selectLoads(systems, options);
  const subjects = systems.map((system): Subject => ({ system, rounds: [] }));
  const setting = {
    measuredAt: new Date().toISOString(),
    arguments: process.argv.slice(2),
    machine: describeMachine(),
    syncMs: measureSyncMs(workspace.directory),
    seconds,
    heavyWriteSeconds,
  };
  const roundSeconds: number[] = [];
  const current = (): Results => ({
    ...setting,
    rounds: roundSeconds.length,
    systems: subjects.map((subject) => resultsOf(subject, loads)),
  });
  const save = () => {
    if (json !== undefined) writeFileSync(json, `${JSON.stringify(current(), null, 1)}\n`);
  };
  const onSample = (load: Load, sample: Sample) => progress(describeSample(load, sample));
  for (let round = 0; round < rounds; round += 1) {
    const beganSeconds = process.uptime();
    if (round > 0 && beganSeconds + Math.max(...roundSeconds) > timeLimit) {
      progress(`stopping: round ${round + 1} would exceed the time limit`);
      break;
    }
    for (const stage of stagesOf(loads, options.withPause)) {
      // The order alternates, so that a machine that is getting slower or faster favors no system.
      for (const subject of round % 2 === 0 ? subjects : subjects.toReversed()) {
        if (stage.isFresh && !subject.system.hasEtcdApi) continue;
        progress(
          `round ${round + 1} of ${rounds}, at ${process.uptime().toFixed(0)} s: ${subject.system.name}`,
        );
        const result = await runStage(workspace, subject.system, {
          ...stage,
          seconds,
          heavyWriteSeconds,
          onSample,
        });
        (subject.rounds[round] ??= []).push(result);
        // An error in the next stage must not lose these results.
        save();
      }
    }
    roundSeconds.push(process.uptime() - beganSeconds);
    save();
  }
  return current();
}

async function measureInWorkspace(options: Options): Promise<Results> {
  const workspace = new Workspace(options.dataDir);
  const exitOn = (signal: 'SIGINT' | 'SIGTERM', code: number) =>
    process.once(signal, () => {
      workspace.close();
      process.exit(code);
    });
  exitOn('SIGINT', 130);
  exitOn('SIGTERM', 143);
  try {
    return await measure(workspace, options);
  } finally {
    workspace.close();
  }
}

const options = parseOptions(process.argv.slice(2));
try {
  const results =
    options.from === undefined
      ? await measureInWorkspace(options)
      : Results.parse(JSON.parse(readFileSync(options.from, 'utf8')));
  console.log([describeRun(results), ...tablesOf(results).map(toText)].join('\n\n'));
  if (options.page !== undefined) await writePage(options.page, results);
} catch (error) {
  if (!(error instanceof MissingProgramError)) throw error;
  console.error(`${error.message}\nUse --skip-missing to run without etcd or Go.`);
  process.exitCode = 69;
}
