import { writeFile } from 'node:fs/promises';
import type { History } from '../../check/history/history.js';
import { serializeHistory } from '../../check/history/json-lines.js';
import type { CallStats, Latencies } from '../../check/load/call-stats.js';
import type { StoreLoadResult } from '../../check/versioned/load.js';
import { describeSystemError } from '../../runtime/errors.js';
import { formatDuration } from '../format.js';
import { joinLines } from '../layout.js';
import type { CheckPlan } from './plan.js';
import { checkTimeLimitMs, type CheckVerdict } from './verdict.js';

/** The output of `synod check --json`. */
export interface CheckReport {
  readonly verdict: CheckVerdict['kind'];
  /** Whether Ctrl-C ended the requests early. */
  readonly interrupted: boolean;
  /** Duration of the load. */
  readonly durationMs: number;
  readonly clients: number;
  readonly calls: {
    readonly get: number;
    readonly put: number;
    readonly append: number;
    readonly putHash: number;
  };
  /** Null if the engine has none. */
  readonly transactions: {
    readonly answered: number;
    /** Changes that watches received. */
    readonly watched: number;
    /** False if the watches did not receive everything. */
    readonly checked: boolean;
    readonly violation: string | null;
  } | null;
  readonly answered: number;
  readonly unknown: number;
  readonly notExecuted: number;
  /** Of answered requests. */
  readonly latencyMs: Latencies;
  readonly longestPauseMs: number;
  readonly keyPrefix: string;
  readonly keys: number;
  /** Keys that the run has left in the store, including those of writes with unknown outcome. */
  readonly keysLeft: number;
  readonly seed: number;
  readonly steps: number;
  readonly lastFailure: string | null;
  /** `picture` is null if the file could not be written. */
  readonly violation: {
    readonly key: string;
    readonly explanation: string;
    readonly picture: string | null;
  } | null;
  /** The limit that ended the check, and the key; null unless the verdict is unknown. */
  readonly exhausted: {
    readonly limit: string;
    readonly key: string | null;
    readonly keysJudged: number;
  } | null;
  /** The history file; null if not written. */
  readonly history: string | null;
  /** For each file that could not be written, its name and the error. */
  readonly notWritten: readonly string[];
}

export interface CheckResult extends CheckFiles {
  readonly plan: CheckPlan;
  readonly verdict: CheckVerdict;
  readonly stats: CallStats;
  readonly history: History;
  /** Undefined if the engine has no transactions. */
  readonly transactions?: StoreLoadResult | undefined;
  /** Whether Ctrl-C ended the requests early. */
  readonly interrupted: boolean;
}

const toTenths = (ms: number): number => Math.round(ms * 10) / 10;

function verdictOf({ verdict, transactions }: CheckResult): CheckVerdict['kind'] {
  if (transactions?.violation !== undefined) return 'violated';
  // A watch that loses its last changes must not pass.
  return verdict.kind === 'linearizable' && transactions?.isComplete === false ? 'unknown' : verdict.kind;
}

export function createCheckReport(result: CheckResult): CheckReport {
  const { plan, verdict, stats, transactions, pictureFile: picture } = result;
  const { p50, p99, max } = stats.latenciesMs ?? { p50: 0, p99: 0, max: 0 };
  const { get, put, append, 'put-hash': putHash } = stats.calls;
  return {
    verdict: verdictOf(result),
    interrupted: result.interrupted,
    durationMs: Math.round(stats.durationMs),
    clients: plan.clientCount,
    calls: { get, put, append, putHash },
    transactions:
      transactions === undefined
        ? null
        : {
            answered: transactions.transactions,
            watched: transactions.changes,
            checked: transactions.isComplete,
            violation: transactions.violation ?? null,
          },
    answered: stats.answered,
    unknown: stats.unknown,
    notExecuted: stats.notExecuted,
    latencyMs: { p50: toTenths(p50), p99: toTenths(p99), max: toTenths(max) },
    longestPauseMs: toTenths(stats.longestPauseMs),
    keyPrefix: plan.keyPrefix,
    keys: plan.keyCount,
    keysLeft: countWrittenKeys(result.history),
    seed: plan.seed,
    steps: verdict.steps,
    lastFailure: stats.lastFailure ?? null,
    violation:
      verdict.kind === 'violated' ? { key: verdict.key, explanation: verdict.explanation, picture } : null,
    exhausted:
      verdict.kind === 'unknown'
        ? { limit: verdict.limit, key: verdict.key ?? null, keysJudged: verdict.keysJudged }
        : null,
    history: result.historyFile,
    notWritten: result.writeErrors,
  };
}

const countWrittenKeys = (history: History): number =>
  new Set(history.flatMap(({ operation: { kind, key } }) => (kind === 'get' ? [] : [key]))).size;

/** Formats the report as text, with the verdict first. */
export function formatCheckReport(report: CheckReport): string {
  return joinLines([
    verdictText(report),
    ...figures(report).map(([name, text]) => `${name.padEnd(14)}${text}`),
  ]);
}

function verdictText(report: CheckReport): string {
  const { violation, exhausted, keys, answered, transactions } = report;
  if (violation !== null) {
    return `violated: key ${JSON.stringify(violation.key)} is not linearizable\n${violation.explanation} Times are milliseconds from the start.`;
  }
  if (transactions !== null && transactions.violation !== null) {
    return `violated: the transactions and watches contradict each other\n${transactions.violation}. Times are milliseconds from the start.`;
  }
  if (exhausted === null) {
    return report.verdict === 'unknown'
      ? 'unknown: the transactions could not be checked\nNo violation was found. Let the cluster recover before the run ends.'
      : `linearizable: ${answered} responses on ${keys} keys`;
  }
  const { limit, key, keysJudged } = exhausted;
  const where =
    key === null ? '' : ` for key ${JSON.stringify(key)}; ${keysJudged} of ${keys} keys are linearizable`;
  return `unknown: ${limitText(limit)}${where}\nNo violation was found. ${remedy(limit)}`;
}

function limitText(limit: string): string {
  if (limit === 'interrupted') return 'interrupted before the verdict';
  return limit === 'time'
    ? `no verdict within ${formatDuration(checkTimeLimitMs)}`
    : `no verdict within the limit on ${limit}`;
}

const remedy = (limit: string): string =>
  limit === 'interrupted'
    ? 'For a verdict, let the check finish.'
    : 'Use a shorter --duration, more --keys or a lower --rate.';

function transactionsText({ answered, watched, checked }: NonNullable<CheckReport['transactions']>): string {
  const text = `${answered}, and ${watched} changes watched`;
  return checked ? text : `${text}; not checked, because watches did not receive every change`;
}

type Figure = readonly [name: string, text: string];

const optional = (name: string, text: string | null): Figure[] => (text === null ? [] : [[name, text]]);

function figures(report: CheckReport): Figure[] {
  const { calls, latencyMs, keys, keysLeft, keyPrefix, violation } = report;
  const { get, put, append, putHash } = calls;
  const prefix = JSON.stringify(keyPrefix);
  const early = report.interrupted ? ', interrupted by Ctrl-C' : '';
  return [
    ['duration', `${formatDuration(report.durationMs)}${early}`],
    ['clients', String(report.clients)],
    [
      'requests',
      `${get + put + append + putHash}: ${get} get, ${put} put, ${append} append, ${putHash} puthash`,
    ],
    ...optional('transactions', report.transactions && transactionsText(report.transactions)),
    ['responses', String(report.answered)],
    ['unknown', String(report.unknown)],
    ['not executed', String(report.notExecuted)],
    ['latency', `p50 ${latencyMs.p50}ms, p99 ${latencyMs.p99}ms, max ${latencyMs.max}ms`],
    ['longest pause', `${report.longestPauseMs}ms without a response`],
    ['keys', `${keys} under ${prefix}`],
    ['left in store', `${keysLeft} keys under ${prefix}`],
    ['seed', String(report.seed)],
    ...optional('last failure', report.lastFailure),
    ...optional('picture', violation?.picture ?? null),
    ...optional('history', report.history),
    ...report.notWritten.map((problem) => ['not written', problem] as const),
  ];
}

export interface CheckFiles {
  /** Null unless written. */
  readonly pictureFile: string | null;
  readonly historyFile: string | null;
  /** For each file that could not be written, its name and the error. */
  readonly writeErrors: readonly string[];
}

/**
 * Writes the picture of a violation, and the history if it was requested or is not linearizable. Never rejects, because the
 * verdict is valid without files.
 */
export async function writeCheckFiles(
  plan: CheckPlan,
  history: History,
  verdict: CheckVerdict,
): Promise<CheckFiles> {
  const writeErrors: string[] = [];
  const write = async (file: string, text: () => string): Promise<string | null> => {
    try {
      await writeFile(file, text());
      return file;
    } catch (error) {
      writeErrors.push(`${file}: ${describeSystemError(error)}`);
      return null;
    }
  };
  const writesHistory = plan.alwaysWritesHistory || verdict.kind !== 'linearizable';
  return {
    pictureFile: verdict.kind === 'violated' ? await write(plan.pictureFile, () => verdict.picture) : null,
    historyFile: writesHistory ? await write(plan.historyFile, () => serializeHistory(history)) : null,
    writeErrors,
  };
}
