import { writeFile } from 'node:fs/promises';
import { describeFault } from '../../sim/faults/fault.js';
import { drawPlan } from '../../sim/plan.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { describeSystemError } from '../format.js';
import { printJson, type Terminal } from '../terminal.js';
import { explainFailure, explanationText, failureLine, toSeedFailure } from './failure.js';
import { formatLongDuration } from './progress.js';
import { replayCommand } from './replay.js';
import type { SeedReply, SeedRequest, SeedRunner } from './request.js';

export interface OneSeedOptions {
  readonly runner: SeedRunner;
  readonly picture: string | undefined;
  /** HTML file for the diagram of the run. */
  readonly page: string | undefined;
  readonly json: boolean;
  readonly terminal: Terminal;
}

/** Simulates one seed, and prints its fault schedule, event counts, verdict and trace hash. */
export async function simulateSeed(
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
    terminal.note(`${file} was not written, because the simulation crashed; --steps ends it earlier`);
    return;
  }
  await writeFile(file, page).catch((error: unknown) => {
    throw new CommandFailure({
      kind: 'usage',
      message: `--page ${file} cannot be written: ${describeSystemError(error)}`,
    });
  });
  terminal.note(`run drawn in ${file}; open it in a browser`);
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
  return [replayCommand(request), ...lines].map((line) => `${line}\n`).join('');
}

function verdictText({ steps }: SeedRequest, { result }: SeedReply): string {
  const { verdict, traceHash, simulatedMs, tally, clients } = result;
  const limit = steps === undefined ? '' : ` within ${steps} steps`;
  const cause = verdict.kind === 'passed' ? '' : `: ${verdict.message}`;
  const operations = `${tally['operations finished'] ?? 0} operations finished by ${clients} clients`;
  const happened = Object.entries(tally).map(([name, count]) => `  ${name}: ${count}`);
  return [
    ...happened,
    `${verdict.kind}${limit}${cause}`,
    `${operations}, ${formatLongDuration(simulatedMs)} simulated in ${result.steps} steps`,
    ...(traceHash === '' ? [] : [`trace ${traceHash}${determinismText(verdict)}`]),
  ]
    .map((line) => `${line}\n`)
    .join('');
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
