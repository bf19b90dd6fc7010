/** The changes of `synod history`, in pages that each take about as long as one search of the trail. */

import { z } from 'zod';
import { TrailServiceService as service } from '../../../gen/synod/trail/v1/trail.js';
import { commonPrefix } from '../../history/folders.js';
import type { HistoryLine } from '../../history/lines.js';
import { byText, firstRevision, isSummarized, listHistory, type History } from '../../history/list.js';
import { readStored, readTrail, type ListStored, type Search } from '../../history/sources.js';
import { fromBinaryString } from '../../runtime/bytes.js';
import { binary } from '../binary.js';
import { parseBody } from '../site.js';
import type { ChangeRow, HistoryView } from '../store-protocol.js';
import { argumentOf, type Viewer } from './viewer.js';

const revision = z.int().nonnegative().optional();
const historyQuery = z.object({ key: binary, isPrefix: z.boolean(), after: revision, before: revision });

const limits = {
  rows: 50,
  puts: 200,
  /** Far more than `puts`, so that the last revision is whole. */
  lines: 20_000,
  /** More puts of one revision become one row. */
  separatePuts: 5,
  searchMs: 300,
  /** A mass deletion that the end of a page divides becomes two rows, so its search may take longer. */
  deletionsMs: 8000,
};

function rowsOf({ lines, origins: { timeOf, records } }: History): ChangeRow[][] {
  const rowOf = ({ kind, key, keyCount, revision: first, lastRevision }: HistoryLine): ChangeRow => {
    const record = records?.get(first);
    return {
      kind: kind !== 'delete' && keyCount > 1 ? 'write' : kind,
      key,
      keyCount,
      revision: first,
      lastRevision,
      timeMs: timeOf(first),
      by: record?.author && byText(record),
    };
  };
  const joined = (one: ChangeRow, other: ChangeRow): ChangeRow => ({
    ...one,
    kind: 'write',
    key: commonPrefix(one.key, other.key),
    keyCount: one.keyCount + other.keyCount,
  });
  return [...Map.groupBy(lines.map(rowOf), (row) => row.revision).values()].map((rows) => {
    const puts = rows.filter(({ kind }) => kind !== 'delete');
    if (puts.length <= limits.separatePuts) return rows;
    return [...rows.filter(({ kind }) => kind === 'delete'), puts.reduce(joined)];
  });
}

/** Ends a page between two revisions. */
function pageOf(history: History, fromRevision: number): Pick<HistoryView, 'changes' | 'earlier'> {
  const byRevision = rowsOf(history);
  const whole = history.isCut && byRevision.length > 1 ? byRevision.slice(0, -1) : byRevision;
  const changes: ChangeRow[] = [];
  for (const rows of whole) {
    if (changes.length >= limits.rows) return { changes, earlier: changes.at(-1)?.revision };
    changes.push(...rows);
  }
  if (history.isCut) return { changes, earlier: changes.at(-1)?.revision };
  return { changes, earlier: history.fromRevision > fromRevision ? history.fromRevision : undefined };
}

/** @throws PageError, CallError */
export async function historyView(viewer: Viewer, body: unknown): Promise<HistoryView> {
  const { key, isPrefix, after, before = Number.MAX_SAFE_INTEGER } = parseBody(historyQuery, body);
  const keys = { key: fromBinaryString(key), isPrefix };
  const flags = [...(isPrefix ? ['--prefix'] : []), '--archive', 'BACKUP_DIR'];
  const command = viewer.command('history', argumentOf(key) ?? 'KEY', flags);
  const listStored: ListStored = (request) => viewer.call(service.listStoredChanges, request);
  const fromRevision = Math.max(firstRevision, (after ?? 0) + 1);

  // An open page asks for new changes each second. The store says that there are none at a lower cost than the trail.
  const news = after === undefined ? undefined : { fromRevision, toRevision: Math.max(0, before - 1) };
  const stored = await listStored({ ...keys, revisions: news, limit: 1 });
  const revisions = { fromRevision, toRevision: Math.min(stored.revision, before - 1) };
  const common = { revision: stored.revision, isPartial: stored.isPartial, command };
  const hasNoNews = news !== undefined && stored.changes.length === 0 && stored.fromRevision <= fromRevision;
  if (hasNoNews || revisions.toRevision < fromRevision) return { ...common, changes: [] };

  const startMs = performance.now();
  const search: Search = {
    ...keys,
    limit: limits.puts,
    isOver: (isWithinDeletions) =>
      performance.now() - startMs > (isWithinDeletions ? limits.deletionsMs : limits.searchMs),
  };
  const recorded = await readTrail((request) => viewer.call(service.listChanges, request), search, revisions);
  const history = await listHistory({
    revisions,
    limit: limits.lines,
    recorded,
    isByAuthor: false,
    readOthers: (wanted, sink) => readStored(listStored, search, wanted, sink),
  });
  const page = pageOf(history, fromRevision);
  const missing = history.gaps.filter(
    (gap) => gap.toRevision >= (page.earlier ?? 0) && !isSummarized(gap, recorded?.changes ?? []),
  );
  return {
    ...page,
    ...common,
    missingThrough: missing.at(-1)?.toRevision,
    hasTrail: recorded !== undefined,
  };
}
