import type { Clock } from '../../runtime/clock.js';
import { TimeSlices } from '../../runtime/time-slices.js';
import type { VersionedStore } from '../mvcc/store.js';
import { endsVersion, liveBytesOf } from '../mvcc/version.js';
import { endless, includes, keyRangeOf, type Span } from '../mvcc/spans.js';
import { folderOf, Sums, type Grouping } from './prefixes.js';

export type SpaceSums = Sums<'keys' | 'bytes' | 'historyBytes'>;

export const spaceSums = (): SpaceSums =>
  new Sums(
    { keys: 0, bytes: 0, historyBytes: 0 },
    ['keys', 'bytes', 'historyBytes'],
    [(row) => row.bytes + row.historyBytes],
  );

/** The keys are read first, and then the history. */
export interface SpaceCursor {
  readonly key: string;
  readonly revision: number;
}

export const firstCursor: SpaceCursor = { key: '', revision: 0 };

/** Well within the time for which another group waits. */
const pageLimitMs = 2000;

/**
 * Adds up the next part of a store, from the index and the records of the history. Returns undefined after the last part. The parts are
 * of different revisions, so that no reader delays the freeing of space for long.
 * @param spans in order
 */
export async function addSpace(
  sums: SpaceSums,
  store: VersionedStore,
  { spans, ...grouping }: Grouping & { readonly spans: readonly Span[] },
  cursor: SpaceCursor,
  clock: Clock,
): Promise<SpaceCursor | undefined> {
  const [view, slices, endMs] = [store.view(), new TimeSlices(clock), clock.now() + pageLimitMs];
  const { reader, revision } = view;
  const pause = (): Promise<boolean> => slices.pause().then(() => clock.now() >= endMs);
  const add = (key: string, amounts: SpaceSums['total']): void =>
    sums.add(folderOf(key, grouping), amounts, key);
  let isLate = false;
  for (const { start, end } of spans.filter((span) => span.end > cursor.key))
    for (const version of reader.liveSteps(
      keyRangeOf({ start: start > cursor.key ? start : cursor.key, end }),
      { revision },
    )) {
      if (version !== undefined) {
        if (isLate) return { ...cursor, key: version.key };
        add(version.key, { keys: 1, bytes: liveBytesOf(version), historyBytes: 0 });
      }
      if (slices.isOver()) isLate = await pause();
    }
  let lastRevision = Infinity;
  for (const change of view.superseding(cursor.revision)) {
    const { key, modRevision } = change;
    if (isLate && modRevision > lastRevision) return { key: endless, revision: modRevision };
    lastRevision = modRevision;
    if (endsVersion(change) && spans.some((span) => includes(span, key)) && !reader.isErased(change))
      add(key, { keys: 0, bytes: 0, historyBytes: liveBytesOf(reader.before(change)) });
    if (slices.isOver()) isLate = await pause();
  }
  return undefined;
}
