import { writeFile } from 'node:fs/promises';
import { describeSystemError } from '../../runtime/errors.js';
import { describeFault } from '../../sim/faults/fault.js';
import { drawPlan } from '../../sim/plan.js';
import { shrink, type Schedule } from '../../sim/shrink.js';
import { counted } from '../format.js';
import { joinLines } from '../layout.js';
import { replayCommand } from './replay.js';
import type { SeedReply, SeedRequest, SeedRunner } from './request.js';
import { processLivesCheck } from './worker-pool.js';

/** A failed seed, as printed with `--json`. */
export interface SeedFailure {
  readonly engine: string;
  readonly seed: number;
  readonly check: string;
  readonly message: string;
  readonly atMs: number;
  /** Command line that reproduces the failure. */
  readonly replay: string;
  /** Null unless the schedule was minimized. */
  readonly shrunk: ShrunkFailure | null;
  /** The linearizability violation in words; null if there is none. */
  readonly explanation: string | null;
  /** HTML file with the violation; null if there is none. */
  readonly picture: string | null;
  /** The error if the file could not be written. */
  readonly notWritten: string | null;
  /** End of the worker's standard error; empty unless the worker crashed. */
  readonly stderr: string;
}

/** The smallest schedule found that fails the same check. */
export interface ShrunkFailure {
  readonly replay: string;
  readonly faults: readonly string[];
  readonly operations: number;
  /** Number of simulations in the search. */
  readonly runs: number;
  /** Whether every fault is necessary for the failure. */
  readonly isMinimal: boolean;
}

export interface ExplainOptions {
  readonly runner: SeedRunner;
  /** HTML file for a violation. Default: `synod-sim-ENGINE-SEED.html` in the working directory. */
  readonly picture?: string | undefined;
  /** Ends the minimization. */
  readonly interrupted: AbortSignal;
}

const shrinkLimits = { runLimit: 300, timeLimitMs: 60_000 };
/** Candidates that take longer are discarded. */
const candidateLimitMs = 30_000;

/** Returns the failure before minimization; undefined if the seed did not fail. */
export function toSeedFailure(
  request: SeedRequest,
  { result: { verdict }, stderr }: SeedReply,
): SeedFailure | undefined {
  if (verdict.kind !== 'failed') return undefined;
  const { check, message, atMs } = verdict;
  const { engine, seed } = request;
  const unknown = { shrunk: null, explanation: null, picture: null, notWritten: null };
  return { engine, seed, check, message, atMs, replay: replayCommand(request), ...unknown, stderr };
}

/** Minimizes the schedule, and draws the linearizability violation if there is one. */
export async function explainFailure(
  request: SeedRequest,
  failure: SeedFailure,
  options: ExplainOptions,
): Promise<SeedFailure> {
  const minimized = await minimizeSchedule(request, failure, options);
  if (failure.check === processLivesCheck) return { ...failure, shrunk: minimized?.shrunk ?? null };
  const explained = await options.runner.run(
    { ...(minimized?.request ?? request), isRepeated: false, isTraced: false, isExplained: true },
    candidateLimitMs,
  );
  const violation = explained?.violation ?? null;
  const drawn = violation === null ? {} : await draw(violation.picture, failure, options);
  return {
    ...failure,
    shrunk: minimized?.shrunk ?? null,
    explanation: violation?.explanation ?? null,
    ...drawn,
  };
}

/** Returns undefined for a determinism failure, which does not depend on the schedule. */
async function minimizeSchedule(
  request: SeedRequest,
  { check }: SeedFailure,
  { runner, interrupted }: ExplainOptions,
): Promise<{ readonly request: SeedRequest; readonly shrunk: ShrunkFailure } | undefined> {
  if (check === 'determinism') return undefined;
  const { faults, enabledFaults } = drawPlan(request);
  const scheduled = ({ faults: onlyFaults, operations }: Schedule): SeedRequest => ({
    ...request,
    onlyFaults: [...onlyFaults],
    operations,
    isRepeated: false,
    isTraced: false,
  });
  const found = await shrink({
    schedule: { faults: enabledFaults, operations: request.operations },
    fails: async (candidate) => {
      if (interrupted.aborted) return false;
      const reply = await runner.run(scheduled(candidate), candidateLimitMs);
      const verdict = reply?.result.verdict;
      return verdict?.kind === 'failed' && verdict.check === check;
    },
    ...shrinkLimits,
    clock: performance,
  });
  const smallest = scheduled(found);
  const { runs, isMinimal, operations } = found;
  const texts = found.faults.flatMap((number) => {
    const fault = faults[number];
    return fault === undefined ? [] : [`${number}: ${describeFault(fault)}`];
  });
  return {
    request: smallest,
    shrunk: { replay: replayCommand(smallest), faults: texts, operations, runs, isMinimal },
  };
}

async function draw(
  text: string,
  { engine, seed }: SeedFailure,
  { picture = `synod-sim-${engine}-${seed}.html` }: ExplainOptions,
): Promise<Pick<SeedFailure, 'picture' | 'notWritten'>> {
  try {
    await writeFile(picture, text);
    return { picture, notWritten: null };
  } catch (error) {
    return { picture: null, notWritten: `${picture}: ${describeSystemError(error)}` };
  }
}

/** The command line that reproduces the failure, followed by the failure as a comment. */
export const failureLine = ({ replay, check, message, atMs }: SeedFailure): string =>
  `${replay}  # ${check}: ${message} (at ${(atMs / 1000).toFixed(2)} s)\n`;

/** The lines printed below `failureLine`. */
export function explanationText({ shrunk, explanation, picture, notWritten, stderr }: SeedFailure): string {
  const lines = [
    ...(shrunk === null ? [] : shrunkLines(shrunk)),
    ...(explanation === null ? [] : [explanation]),
    ...(picture === null ? [] : [`diagram of the violation written to ${picture}`]),
    ...(notWritten === null ? [] : [`diagram not written: ${notWritten}`]),
    ...(stderr === '' ? [] : ['last output of the process:', ...stderr.trimEnd().split('\n')]),
  ];
  return joinLines(lines.map((line) => `  ${line}`));
}

function shrunkLines({ replay, faults, operations, runs, isMinimal }: ShrunkFailure): string[] {
  const hint = isMinimal ? '' : '; the search was stopped early';
  return [
    `fails the same check with ${counted(faults.length, 'fault')} and ${counted(operations, 'operation')} (${runs} runs${hint}):`,
    ...faults.map((fault) => `  ${fault}`),
    replay,
  ];
}
