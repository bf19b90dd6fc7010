/** Lists the changes of keys from the archive, and from the cluster where the archive has none. */

import { fromBinaryString } from '../../runtime/bytes.js';
import { checkInterruption } from '../../runtime/errors.js';
import { printable } from '../../runtime/printable.js';
import { ArchivedChanges, type Revisions } from '../../backup/archive/changes.js';
import type { ClientFlags } from '../client.js';
import { wrongUsage, type ExitCode } from '../errors.js';
import { formatSize } from '../format.js';
import { alignColumns, joinLines } from '../layout.js';
import { keyFields, keyText, refused } from '../shards/calls.js';
import { fileFailure } from '../snapshot/commands.js';
import { printResult, type Terminal } from '../terminal.js';
import { HistoryLines, type HistoryLine } from './history-lines.js';
import { readLiveChanges, type ChangeSink } from './history-watch.js';
import { binaryOf } from '../../backup/key-states.js';
import { chooseHistory, isLive, liveHistory } from './live-history.js';
import { openArchive } from './moment.js';
import { presentRevision } from './present.js';
import { formatTime } from './time.js';

interface HistoryFlags extends ClientFlags {
  readonly prefix?: boolean;
  readonly archive?: string;
  readonly history?: string;
  readonly before?: number;
  readonly limit: number;
}

interface Sources {
  readonly archived: ArchivedChanges;
  readonly readsLive: boolean;
}

/** A new store has revision 1. */
const firstRevision = 2;

/** @throws CommandFailure */
async function sourcesOf(flags: HistoryFlags, terminal: Terminal): Promise<Sources> {
  if (flags.archive === undefined) {
    if (flags.history !== undefined)
      throw wrongUsage('--history needs the archive; add --archive with the backup directory');
    return { archived: new ArchivedChanges([]), readsLive: true };
  }
  const archive = await openArchive(flags.archive);
  const live = await liveHistory(flags, terminal);
  const history = chooseHistory(archive, flags.history, live);
  const readsLive = isLive(history, live);
  for (const problem of archive.problems) terminal.note(`warning: ${problem}`);
  if (!readsLive) {
    const cause = live.clusterId === '' ? 'has not reported its history' : 'has another history';
    terminal.note(
      `warning: the cluster ${cause}; these are only the archived changes of history ${printable(history.id)}`,
    );
  } else if (flags.history === undefined && archive.histories.length > 1)
    terminal.note(
      'the archive also has other histories; `synod backup list` shows them, and --history chooses one',
    );
  return { archived: new ArchivedChanges(history.stretches), readsLive };
}

function tableOf(lines: readonly HistoryLine[], archived: ArchivedChanges | undefined): string {
  const rows = lines.map(({ revision, lastRevision, kind, key, keyCount, valueBytes }) => {
    const timeMs = archived?.timeOf(revision);
    const name = keyText(fromBinaryString(key));
    return [
      revision === lastRevision ? `${revision}` : `${revision}-${lastRevision}`,
      timeMs === undefined ? '-' : formatTime(timeMs),
      kind,
      kind === 'delete' ? '-' : formatSize(valueBytes),
      keyCount === 1 ? name : `${keyCount} keys with the prefix ${name}`,
    ];
  });
  const table = [['REVISION', 'TIME', 'KIND', 'SIZE', 'KEY'], ...rows];
  return joinLines(alignColumns(archived ? table : table.map((row) => row.toSpliced(1, 1))));
}

function jsonOf(line: HistoryLine, archived: ArchivedChanges): object {
  const { revision, lastRevision, kind, key, keyCount, valueBytes } = line;
  const timeMs = archived.timeOf(revision);
  const time = timeMs === undefined ? null : new Date(timeMs).toISOString();
  return {
    revision,
    lastRevision,
    time,
    kind,
    ...keyFields(fromBinaryString(key)),
    keys: keyCount,
    bytes: valueBytes,
  };
}

/** @throws CommandFailure */
export async function historyCommand(
  key: string,
  flags: HistoryFlags,
  terminal: Terminal,
): Promise<ExitCode> {
  if (flags.viewService !== undefined) throw refused('primary-backup keeps no history');
  if (key === '' && !flags.prefix) throw wrongUsage('the key is empty; add --prefix for all keys');
  const keys = flags.prefix ? { prefix: key } : key;
  const { archived, readsLive } = await sourcesOf(flags, terminal);
  const present = readsLive ? await presentRevision([keys], flags, terminal) : archived.lastRevision;
  const toRevision = Math.min(present, (flags.before ?? Infinity) - 1);

  const collected = new HistoryLines(flags.limit, (revision) => archived.timeOf(revision));
  const gaps: Revisions[] = [];
  const binaryKey = binaryOf(key);
  const sink: ChangeSink = {
    add: (change) => collected.add(change),
    skip: (gap) => {
      const adjacent = gaps.at(-1)?.toRevision === gap.fromRevision - 1 ? gaps.pop() : undefined;
      gaps.push({ ...(adjacent ?? gap), toRevision: gap.toRevision });
    },
  };
  const reading = archived.read(
    { fromRevision: firstRevision, toRevision },
    (change) => {
      checkInterruption(terminal.interrupted);
      if (flags.prefix ? change.key.startsWith(binaryKey) : change.key === binaryKey) sink.add(change);
    },
    async (gap) =>
      readsLive ? readLiveChanges(keys, gap, sink, flags, terminal.interrupted) : sink.skip(gap),
  );
  await reading.catch((error: unknown) => {
    throw fileFailure(error, flags.archive ?? '');
  });

  const { lines, hasMore } = collected.finish();
  const hasArchive = flags.archive !== undefined;
  const json = { changes: lines.map((line) => jsonOf(line, archived)), hasMore, gaps };
  const text = lines.length === 0 ? 'no changes\n' : tableOf(lines, hasArchive ? archived : undefined);
  const exitCode = printResult(terminal, flags, json, text);
  if (flags.json) return exitCode;
  if (hasMore) terminal.note('there are earlier changes; raise --limit, or add --before with a revision');
  const oldestShown = hasMore ? (lines.at(-1)?.revision ?? 0) : 0;
  const cause = hasArchive
    ? 'are not in the archive'
    : 'are compacted; add --archive with the backup directory';
  for (const gap of gaps)
    if (gap.toRevision >= oldestShown)
      terminal.note(`revisions ${gap.fromRevision} to ${gap.toRevision} ${cause}`);
  return exitCode;
}
