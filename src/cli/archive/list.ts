import { basename } from 'node:path';
import { printable } from '../../runtime/printable.js';
import type { Archive } from '../../backup/archive/archive.js';
import { cutEnds } from '../../backup/archive/ends.js';
import { exitCodes, type ExitCode } from '../errors.js';
import { alignColumns, joinLines } from '../layout.js';
import { printResult, type Terminal } from '../terminal.js';
import { historyLines } from './histories.js';
import { openArchive, readAttemptsLimit } from './moment.js';
import { formatTime, localZone } from './time.js';

const isoOf = (timeMs: number): string => new Date(timeMs).toISOString();
const wholeSeconds = (timeMs: number, round: (seconds: number) => number): number =>
  1000 * round(timeMs / 1000);

/** Opens a directory, and verifies all its backups. @throws CommandFailure */
async function openVerified(directory: string, onFile: (name: string) => void): Promise<Archive> {
  for (let attempt = 1; ; attempt += 1) {
    const archive = await openArchive(directory);
    let isComplete = true;
    for (const { path } of archive.backups) {
      onFile(basename(path));
      if ((await archive.verified(path)) === undefined) isComplete = false;
    }
    if (isComplete || attempt === readAttemptsLimit || !(await archive.isOutdated())) return archive;
  }
}

/** @throws CommandFailure */
export async function listCommand(
  directory: string,
  flags: { readonly json?: boolean },
  terminal: Terminal,
): Promise<ExitCode> {
  const archive = await openVerified(directory, (name) => {
    if (!flags.json) terminal.progress(`checking ${name}`);
  });
  const backups = [];
  for (const { path, timeMs } of archive.backups) {
    const saved = await archive.verified(path);
    if (saved !== undefined)
      backups.push({
        file: basename(path),
        timeMs,
        revision: saved.revision,
        historyId: archive.historyOfBackup(path)?.id ?? (saved.history.id || null),
      });
  }
  terminal.progress('');
  const spans = await archive.spans();
  const { histories } = archive;
  const problems = [...archive.problems, ...(await cutEnds(archive.segments))];
  const spanRows = spans.flatMap(({ clusterId, historyId, fromRevision, toRevision, periods }) =>
    (periods.length > 0 ? periods : [undefined]).map((period, index) => {
      // A time that is copied from here must be within its period.
      const [fromMs, toMs] = [
        wholeSeconds(period?.fromMs ?? 0, Math.ceil),
        wholeSeconds(period?.toMs ?? 0, Math.floor),
      ];
      const times =
        period && (fromMs <= toMs ? [fromMs, toMs] : [period.fromMs, period.toMs]).map(formatTime);
      return [
        ...(times ?? ['-', '-']),
        ...(index > 0
          ? []
          : [`${fromRevision} to ${toRevision}`, printable(clusterId).slice(0, 8), printable(historyId)]),
      ];
    }),
  );
  const backupRows = backups.map(({ file, timeMs, revision, historyId }) => [
    formatTime(wholeSeconds(timeMs, Math.floor)),
    `${revision}`,
    printable(file),
    historyId ?? '-',
  ]);
  const lines = [
    ...(spans.length === 0
      ? ['No span of time can be restored; that needs --backup-archive.']
      : alignColumns([[`FROM (${localZone()})`, 'TO', 'REVISIONS', 'CLUSTER', 'HISTORY'], ...spanRows])),
    '',
    ...(histories.length === 0 ? [] : [...historyLines(histories), '']),
    ...(backups.length === 0
      ? ['There is no intact backup.']
      : alignColumns([['BACKUP', 'REVISION', 'FILE', 'HISTORY'], ...backupRows])),
    ...(problems.length === 0 ? [] : ['', ...problems.map((problem) => `Damage: ${printable(problem)}`)]),
  ];
  const json = {
    histories: histories.map(({ id, parentId, clusterId }) => ({
      id,
      parentId: parentId || null,
      clusterId,
    })),
    spans: spans.map((span) => ({
      ...span,
      periods: span.periods.map(({ fromMs, toMs }) => ({ from: isoOf(fromMs), to: isoOf(toMs) })),
    })),
    backups: backups.map(({ timeMs, ...backup }) => ({ ...backup, time: isoOf(timeMs) })),
    problems,
  };
  printResult(terminal, flags, json, joinLines(lines));
  return problems.length === 0 && backups.length > 0 ? exitCodes.done : exitCodes.storage;
}
