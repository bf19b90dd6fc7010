import { fromBinaryString } from '../../runtime/bytes.js';
import { printable } from '../../runtime/printable.js';
import type { LatestState } from '../../backup/archive/latest.js';
import { exitCodes, type ExitCode } from '../errors.js';
import { counted, formatLongDuration } from '../format.js';
import { alignColumns, joinLines } from '../layout.js';
import { keyFields, keyText } from '../shards/calls.js';
import { printResult, type Terminal } from '../terminal.js';
import type { Comparison } from '../../backup/restore/rehearsal.js';
import { formatTime } from './time.js';
import { uncertaintyWarnings } from './uncertainty.js';

const verdicts = {
  equal: [exitCodes.done, 'the restore works, and equals the cluster at that revision'],
  restorable: [exitCodes.done, 'the restore works; add --endpoints to compare it with the cluster'],
  different: [exitCodes.violated, 'the restore differs from the cluster at that revision'],
  'other-history': [exitCodes.violated, "the restore works, but it is not of the cluster's history"],
  behind: [
    exitCodes.violated,
    'the restore works, but lacks recent writes; see `synod status`, or allow an older moment with --max-age',
  ],
  compacted: [
    exitCodes.noVerdict,
    'the restore works, but cannot be compared, because the cluster has compacted that revision',
  ],
  damaged: [exitCodes.storage, 'that revision can be restored, but files are damaged or missing'],
} as const;

export type Verdict = keyof typeof verdicts;

export interface Verification extends Comparison {
  readonly verdict: Verdict;
  readonly historyId: string;
  readonly latest: LatestState;
  /** When the command began; null without a cluster. */
  readonly clusterRevision: number | null;
  readonly keys: number;
  readonly restoreMs: number;
  readonly problems: readonly string[];
}

export function printVerification(
  { latest, ...result }: Verification,
  flags: { readonly json?: boolean },
  terminal: Terminal,
): ExitCode {
  const { file, timeMs, moment } = latest;
  const { differences, differentKeys, clusterRevision } = result;
  const [exitCode, conclusion] = verdicts[result.verdict];
  const warnings = moment ? uncertaintyWarnings(moment) : [];
  const time =
    timeMs === undefined
      ? 'unknown'
      : `${formatTime(timeMs)}, ${formatLongDuration(Math.max(0, Date.now() - timeMs))} ago`;
  const lines = [
    ...alignColumns([
      ['history', printable(result.historyId)],
      [
        'revision',
        `${file.revision}${file.revision < (clusterRevision ?? 0) ? `, while the cluster is at ${clusterRevision}` : ''}`,
      ],
      ['time', time],
      ['keys', `${result.keys}`],
      ['restored in', formatLongDuration(result.restoreMs)],
    ]),
    ...differences.map(({ key, kind }) => `${kind} in the restore: ${keyText(fromBinaryString(key))}`),
    ...result.problems.map((problem) => `Damage: ${printable(problem)}`),
    result.verdict === 'different' ? `${conclusion}, in ${counted(differentKeys, 'key')}` : conclusion,
  ];
  const json = {
    ...result,
    differences: differences.map(({ key, kind }) => ({ ...keyFields(fromBinaryString(key)), kind })),
    revision: file.revision,
    time: timeMs === undefined ? null : new Date(timeMs).toISOString(),
    warnings,
  };
  if (!flags.json) for (const warning of warnings) terminal.note(`warning: ${warning}`);
  printResult(terminal, flags, json, joinLines(lines));
  return exitCode;
}
