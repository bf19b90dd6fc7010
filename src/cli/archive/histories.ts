import { printable } from '../../runtime/printable.js';
import type { Archive } from '../../backup/archive/archive.js';
import { isNamed, type ArchivedHistory } from '../../backup/archive/histories.js';
import { wrongUsage, type CommandFailure } from '../errors.js';
import { alignColumns } from '../layout.js';
import { formatTime } from './time.js';

function rowOf({ id, parentId, clusterId, stretches }: ArchivedHistory): string[] {
  const segments = stretches.flat();
  const frames = segments.flatMap((segment) => segment.frames.at(-1) ?? []);
  const last = frames.toSorted((one, other) => one.through - other.through).at(-1);
  return [
    printable(id),
    printable(parentId) || '-',
    printable(clusterId).slice(0, 8),
    ...(last === undefined ? ['-', '-'] : [`${last.through}`, formatTime(last.timeMs)]),
  ];
}

export const historyLines = (histories: readonly ArchivedHistory[]): string[] =>
  alignColumns([['HISTORY', 'PARENT', 'CLUSTER', 'LAST REVISION', 'LAST ARCHIVED'], ...histories.map(rowOf)]);

export const historyNeeded = (reason: string, histories: readonly ArchivedHistory[]): CommandFailure =>
  wrongUsage([`${reason}; choose one of these with --history:`, ...historyLines(histories)].join('\n  '));

/** The histories in a directory, as an `Archive` has them. */
export interface Histories extends Pick<Archive, 'directory' | 'histories'> {
  of(history: ArchivedHistory): Pick<Archive, 'highestRevision'>;
}

/** @param name an id, or its start @throws CommandFailure */
export function namedHistory({ directory, histories }: Histories, name: string): ArchivedHistory {
  const [history, other] = histories.filter((each) => isNamed(each, name));
  if (history !== undefined && other === undefined) return history;
  const found = history === undefined ? 'no history' : 'several histories that begin with';
  throw historyNeeded(`${directory} has ${found} ${printable(name)}`, histories);
}
