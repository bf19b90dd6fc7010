import { writeFile } from 'node:fs/promises';
import { describeSystemError } from '../../runtime/errors.js';
import { describeFault } from '../../sim/faults/fault.js';
import { drawPlan } from '../../sim/plan.js';
import { exitCodes, wrongUsage, type ExitCode } from '../errors.js';
import { formatLongDuration } from '../format.js';
import { joinLines } from '../layout.js';
import { printJson, type Terminal } from '../terminal.js';
import { EngineRun } from './engine-run.js';
import { explainFailure, explanationText, failureLine, toSeedFailure } from './failure.js';
import { simPlan, type SeedsPlan, type SimFlags } from './plan.js';
import { printTotals, readSourceRevision, type SourceRevision } from './record.js';
import { replayCommand } from './replay.js';
import { engineReport, engineText, exitCodeOf, type EngineReport } from './report.js';
import type { SeedRunner, SeedReply, SeedRequest } from './request.js';
import { SeedPool, SeedProcess } from './worker-pool.js';

/** Dependencies of the command that tests replace. */
export interface SimDependencies {
  readonly newRunner: (printsTrace: boolean) => SeedRunner;
  /** Returns the revision for `--record`. */
  readonly readRevision: () => Promise<SourceRevision>;
}

const realDependencies: SimDependencies = {
  newRunner: (printsTrace) => new SeedProcess({ printsTrace }),
  readRevision: readSourceRevision,
};

/** Runs simulations and prints their verdicts. After Ctrl-C prints the totals so far. @throws CommandFailure */
export async function simCommand(
  flags: SimFlags,
  terminal: Terminal,
  dependencies: SimDependencies = realDependencies,
): Promise<ExitCode> {
  const plan = await simPlan(flags);
  const json = flags.json ?? false;
  if (plan.kind === 'totals') return await printTotals(plan.file, json, terminal);
  const jobs = plan.kind === 'seed' ? 1 : Math.min(plan.jobs, plan.count);
  const printsTrace = plan.kind === 'seed' && plan.request.isTraced;
  const pool = new SeedPool(Array.from({ length: jobs }, () => dependencies.newRunner(printsTrace)));
  const close = () => pool.close();
  terminal.interrupted.addEventListener('abort', close, { once: true });
  if (terminal.interrupted.aborted) close();
  try {
    if (plan.kind === 'seeds') return await simulateSeeds(plan, pool, { json, terminal, dependencies });
    const { request, picture, page } = plan;
    return await simulateSeed(request, { runner: pool.idle, picture, page, json, terminal });
  } finally {
    terminal.interrupted.removeEventListener('abort', close);
    close();
  }
}

interface SeedsOptions {
  readonly json: boolean;
  readonly terminal: Terminal;
  readonly dependencies: SimDependencies;
}

/** Simulates the seeds on each engine in turn. */
async function simulateSeeds(
  plan: SeedsPlan,
  pool: SeedPool,
  { json, terminal, dependencies }: SeedsOptions,
): Promise<ExitCode> {
  const revision = plan.record === undefined ? undefined : await dependencies.readRevision();
  const reports: EngineReport[] = [];
  for (const engine of plan.engines) {
    if (terminal.interrupted.aborted) break;
    const run = new EngineRun({ engine, plan, pool, terminal, json, revision });
    const { totals, failures } = await run.run();
    const report = engineReport(totals, failures, plan.size, terminal.interrupted.aborted);
    reports.push(report);
    if (!json) terminal.out(engineText(report));
  }
  const interrupted = terminal.interrupted.aborted;
  if (json) printJson(terminal, { interrupted, engines: reports });
  else if (interrupted) terminal.note('interrupted; the totals cover the seeds simulated so far');
  return exitCodeOf(reports);
}

interface OneSeedOptions {
  readonly runner: SeedRunner;
  readonly picture: string | undefined;
  /** HTML file for the diagram of the run. */
  readonly page: string | undefined;
  readonly json: boolean;
  readonly terminal: Terminal;
}

/** Simulates one seed, and prints its fault schedule, event counts, verdict and trace hash. */
async function simulateSeed(
  request: SeedRequest,
  { runner, picture, page, json, terminal }: OneSeedOptions,
): Promise<ExitCode> {
  if (!json) terminal.out(scheduleText(request));
  const reply = await runner.run(page === undefined ? request : { ...request, isDrawn: true });
  if (reply === undefined) {
    terminal.note('interrupted; no verdict');
    return exitCodes.done;
  }
  if (!json) terminal.out(verdictText(request, reply));
  if (page !== undefined) await writePage(page, reply, terminal);
  const failure = toSeedFailure(request, reply);
  const { interrupted } = terminal;
  if (failure !== undefined && !json) terminal.progress('minimizing the fault schedule');
  const explained = failure && (await explainFailure(request, failure, { runner, picture, interrupted }));
  if (json) printJson(terminal, { ...seedReport(request, reply), failure: explained ?? null });
  else if (explained !== undefined) {
    terminal.progress('');
    terminal.out(failureLine(explained) + explanationText(explained));
  }
  return failure === undefined ? exitCodes.done : exitCodes.violated;
}

/** @throws CommandFailure */
async function writePage(file: string, { page }: SeedReply, terminal: Terminal): Promise<void> {
  if (page === undefined) {
    terminal.note(`${file} was not written, because the simulation crashed; use --steps to stop it earlier`);
    return;
  }
  await writeFile(file, page).catch((error: unknown) => {
    throw wrongUsage(`--page ${file} cannot be written: ${describeSystemError(error)}`);
  });
  terminal.note(`diagram written to ${file}; open it in a browser`);
}

interface ScheduledFault {
  readonly number: number;
  readonly text: string;
  readonly happens: boolean;
}

function scheduleOf(request: SeedRequest): ScheduledFault[] {
  const { faults, enabledFaults } = drawPlan(request);
  return faults.map((fault, number) => ({
    number,
    text: describeFault(fault),
    happens: enabledFaults.includes(number),
  }));
}

function scheduleText(request: SeedRequest): string {
  const lines = scheduleOf(request).map(
    ({ number, text, happens }) => `${String(number).padStart(4)}: ${text}${happens ? '' : ' (skipped)'}`,
  );
  return joinLines([replayCommand(request), ...lines]);
}

function verdictText({ steps }: SeedRequest, { result }: SeedReply): string {
  const { verdict, traceHash, simulatedMs, tally, clients } = result;
  const limit = steps === undefined ? '' : ` within ${steps} steps`;
  const cause = verdict.kind === 'passed' ? '' : `: ${verdict.message}`;
  const operations = `${tally['operations finished'] ?? 0} operations finished by ${clients} clients`;
  const happened = Object.entries(tally).map(([name, count]) => `  ${name}: ${count}`);
  return joinLines([
    ...happened,
    `${verdict.kind}${limit}${cause}`,
    `${operations}, ${formatLongDuration(simulatedMs)} simulated in ${result.steps} steps`,
    ...(traceHash === '' ? [] : [`trace ${traceHash}${determinismText(verdict)}`]),
  ]);
}

const determinismText = (verdict: SeedReply['result']['verdict']): string =>
  verdict.kind === 'failed' && verdict.check === 'determinism' ? '' : ', identical in two runs';

const seedReport = (request: SeedRequest, { result }: SeedReply) => ({
  engine: result.engine,
  seed: result.seed,
  replay: replayCommand(request),
  verdict: result.verdict.kind,
  traceHash: result.traceHash,
  steps: result.steps,
  simulatedMs: result.simulatedMs,
  clients: result.clients,
  faults: scheduleOf(request),
  tally: result.tally,
});
