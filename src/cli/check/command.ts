import type { CallStats } from '../../check/load/call-stats.js';
import { LoadRun } from '../../check/load/load-run.js';
import { StoreLoad, type StoreLoadResult } from '../../check/versioned/load.js';
import { Clerk, type ClerkTarget } from '../../client/clerk.js';
import { ClerkError } from '../../client/errors.js';
import { realClock } from '../../nodejs/clock.js';
import type { ClientCredentials } from '../../rpc/client-channel.js';
import type { Logger } from '../../runtime/logger.js';
import { seededRandom } from '../../runtime/random.js';
import { clerkFailure } from '../client.js';
import { clientCredentials } from '../credentials.js';
import { CommandFailure, exitCodes, type ExitCode } from '../errors.js';
import { formatDuration } from '../format.js';
import { pinoLogger } from '../logger.js';
import { printJson, Progress, type Terminal } from '../terminal.js';
import { createCheckPlan, type CheckFlags, type CheckPlan } from './plan.js';
import { createCheckReport, formatCheckReport, writeCheckFiles } from './report.js';
import { checkInThread, type CheckVerdict } from './verdict.js';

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
  const progress = new Progress(terminal, flags.json ?? false);
  try {
    const transactions = await sendRequests(check, plan, progress, terminal).finally(() => check.close());
    const { history } = run;
    const interrupted = terminal.interrupted.aborted;
    progress.show(`checking ${history.length} requests`);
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
  progress: Progress,
  { interrupted }: Terminal,
): Promise<StoreLoadResult | undefined> {
  await probe(first, plan, interrupted);
  progress.repeat(progressLines(run.stats, plan.durationMs), progressIntervalMs);
  const ended = new AbortController();
  const [result] = await Promise.all([
    transactions.run(ended.signal),
    run.run(plan.durationMs).finally(() => ended.abort()),
  ]);
  if (run.stats.answered === 0) throw noResponseFailure(run, plan, interrupted);
  const early = interrupted.aborted
    ? 'interrupted, checking the responses so far (Ctrl-C again exits): '
    : '';
  progress.show(`${early}reading all keys a final time`);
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

const progressIntervalMs = 5000;

/**
 * Returns a source of progress lines: `12s of 30s: 5812 responses (484/s), 3 unknown, longest pause 312ms`. They omit counts of 0, to
 * fit 80 columns.
 */
function progressLines(stats: CallStats, durationMs: number): () => string {
  let [lastMs, lastAnswered] = [0, 0];
  return () => {
    const { durationMs: nowMs, answered, unknown, notExecuted, longestPauseMs } = stats;
    const perSecond = Math.round(((answered - lastAnswered) * 1000) / (nowMs - lastMs));
    [lastMs, lastAnswered] = [nowMs, answered];
    return (
      `${Math.floor(nowMs / 1000)}s of ${formatDuration(durationMs)}: ${answered} responses (${perSecond}/s), ` +
      (unknown === 0 ? '' : `${unknown} unknown, `) +
      (notExecuted === 0 ? '' : `${notExecuted} not executed, `) +
      `longest pause ${formatDuration(longestPauseMs)}`
    );
  };
}

/** Each also watches all keys of the transactions. */
const transactionClients = 3;
/** For each other request. */
const transactionShare = 0.1;

/** The load of a check on a running cluster, and the clients that send it. */
interface LoadClients {
  readonly run: LoadRun;
  /** Runs beside the rest of the load. */
  readonly transactions: StoreLoad;
  readonly clerks: readonly [Clerk, ...Clerk[]];
  close(): Promise<void>;
}

/** Creates the clients. They connect with their first request. */
function openLoadClients(
  plan: CheckPlan,
  credentials: ClientCredentials,
  logger: Logger,
  interrupted: AbortSignal,
): LoadClients {
  const open = (index: number) => new Clerk({ ...rotateEndpoints(plan.target, index), ...credentials });
  const clerks: [Clerk, ...Clerk[]] = [open(0)];
  for (let index = 1; index < plan.clientCount; index += 1) clerks.push(open(index));
  const seeds = seededRandom(plan.seed | 0);
  const newRandom = () => seededRandom(seeds.below(2 ** 32) | 0);
  const { keyPrefix, ratePerSecond, timeoutMs } = plan;
  return {
    run: new LoadRun({ ...plan, clerks, newRandom, clock: realClock, logger, interrupted }),
    transactions: new StoreLoad({
      clerks: clerks.slice(0, transactionClients),
      keyPrefix: `${keyPrefix}transactions/`,
      ratePerSecond: ratePerSecond * transactionShare,
      ...{ timeoutMs, newRandom, clock: realClock },
    }),
    clerks,
    close: async () => {
      await Promise.all(clerks.map((clerk) => clerk.close()));
    },
  };
}

/** Starts each client at another endpoint, so that every replica gets requests. */
function rotateEndpoints(target: ClerkTarget, index: number): ClerkTarget {
  if (target.endpoints === undefined) return target;
  const { endpoints } = target;
  const first = index % endpoints.length;
  return { endpoints: [...endpoints.slice(first), ...endpoints.slice(0, first)] };
}
