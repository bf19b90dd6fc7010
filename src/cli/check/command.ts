import type { LoadRun } from '../../check/load/load-run.js';
import type { StoreLoadResult } from '../../check/versioned/load.js';
import type { Clerk } from '../../client/clerk.js';
import { ClerkError } from '../../client/errors.js';
import { clientCredentials } from '../credentials.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { formatDuration } from '../format.js';
import { clerkFailure } from '../keys/failure.js';
import { pinoLogger } from '../logger.js';
import { printJson, type Terminal } from '../terminal.js';
import { checkInThread } from './checker-thread.js';
import { writeCheckFiles } from './files.js';
import { openLoadClients, type LoadClients } from './load-clients.js';
import { createCheckPlan, type CheckFlags, type CheckPlan } from './plan.js';
import { showCheckProgress, type CheckProgress } from './progress.js';
import { createCheckReport, formatCheckReport } from './report.js';
import type { CheckVerdict } from './verdict.js';

const exitCodeOf: Record<CheckVerdict['kind'], ExitCode> = {
  linearizable: exitCodes.done,
  violated: exitCodes.violated,
  unknown: exitCodes.noVerdict,
};

/**
 * Sends requests to a running cluster and checks the responses for linearizability. Ctrl-C ends the requests early; the
 * responses received so far are checked.
 * @throws CommandFailure
 */
export async function checkCommand(flags: CheckFlags, terminal: Terminal): Promise<ExitCode> {
  const plan = await createCheckPlan(flags);
  const check = openLoadClients(
    plan,
    await clientCredentials(flags),
    pinoLogger(flags.logLevel, { command: 'check' }),
    terminal.interrupted,
  );
  const { run } = check;
  const progress = showCheckProgress(run.stats, plan.durationMs, flags.json ?? false, terminal);
  try {
    const transactions = await sendRequests(check, plan, progress, terminal).finally(() => check.close());
    const { history } = run;
    const interrupted = terminal.interrupted.aborted;
    progress.showPhase(`checking ${history.length} requests`);
    // The first Ctrl-C has ended the requests; the second one terminates the process.
    const verdict = await checkInThread(history, interrupted ? undefined : terminal.interrupted);
    const files = await writeCheckFiles(plan, history, verdict);
    const result = { plan, verdict, stats: run.stats, history, transactions, interrupted, ...files };
    const report = createCheckReport(result);
    progress.end();
    if (flags.json) printJson(terminal, report);
    else terminal.out(formatCheckReport(report));
    return exitCodeOf[report.verdict];
  } finally {
    progress.end();
  }
}

/** Resolves when all requests have ended, to the result of the transactions. @throws CommandFailure */
async function sendRequests(
  { run, transactions, clerks: [first] }: LoadClients,
  plan: CheckPlan,
  progress: CheckProgress,
  { interrupted }: Terminal,
): Promise<StoreLoadResult | undefined> {
  await probe(first, plan, interrupted);
  progress.start();
  const ended = new AbortController();
  const [result] = await Promise.all([
    transactions.run(ended.signal),
    run.run(plan.durationMs).finally(() => ended.abort()),
  ]);
  if (run.stats.answered === 0) throw noResponseFailure(run, plan, interrupted);
  const early = interrupted.aborted
    ? 'interrupted, checking the responses so far (Ctrl-C again exits): '
    : '';
  progress.showPhase(`${early}reading all keys once more`);
  await run.readAll();
  return result;
}

/** Sends a single request, to report an unreachable cluster before the load starts. @throws CommandFailure */
async function probe(
  clerk: Clerk,
  { target, timeoutMs, keyPrefix }: CheckPlan,
  signal: AbortSignal,
): Promise<void> {
  try {
    await clerk.find(keyPrefix, { timeoutMs, signal });
  } catch (error) {
    if (!(error instanceof ClerkError)) throw error;
    // Exit code 0 would mean linearizable.
    if (error.kind === 'aborted')
      throw noVerdict('interrupted before the first request; nothing was checked');
    throw clerkFailure(error, { command: 'check', writes: false, target, timeoutMs });
  }
}

function noResponseFailure({ stats }: LoadRun, plan: CheckPlan, interrupted: AbortSignal): CommandFailure {
  const failure = stats.lastFailure === undefined ? '' : ` (last failure: ${stats.lastFailure})`;
  if (interrupted.aborted) return noVerdict(`interrupted before any request succeeded${failure}`);
  const message = `no request succeeded within ${formatDuration(plan.durationMs)}${failure}; nothing was checked`;
  return new CommandFailure({ kind: 'unreachable', message });
}

const noVerdict = (message: string): CommandFailure => new CommandFailure({ kind: 'no-verdict', message });
