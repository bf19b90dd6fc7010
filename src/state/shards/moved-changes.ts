import type { Holding } from '../../../gen/synod/shard/v1/state.js';
import type { TimeSlices } from '../../runtime/time-slices.js';
import { memoryBytesOf, type StoreEvent } from '../mvcc/chunk.js';
import type { VersionReader } from '../mvcc/reader.js';
import { live, revisionOf, valueBytesOf, type Version } from '../mvcc/version.js';
import { highest } from './holdings.js';
import { partAt } from './search.js';
import { includes, type Span } from './spans.js';

export interface Changes {
  readonly events: readonly StoreEvent[];
  /** No further change has this revision or a lower one. */
  readonly through: number;
}

const pageBytes = 4 * 1024 * 1024;

const bytesOf = (version: Version): number => Math.max(memoryBytesOf(version), valueBytesOf(version));

function eventOf(reader: VersionReader, change: Version): StoreEvent {
  let before = reader.before(change);
  while (before !== undefined && revisionOf(before) === revisionOf(change)) before = reader.before(before);
  return { change, before: live(before) };
}

/**
 * Returns the first changes of a span from a revision before its last move. Moved versions are in the order of their arrival, so each
 * page searches all of them.
 * @param holdings those of the span
 */
export async function movedChanges(
  reader: VersionReader,
  holdings: readonly Holding[],
  span: Span,
  fromRevision: number,
  slices: TimeSlices,
): Promise<Changes> {
  const lastPosition = highest(holdings, 'activatedAt');
  let [through, addedBytes] = [lastPosition, 0];
  let found: Version[] = [];
  const keepPage = (): void => {
    let bytes = 0;
    const last = found
      .sort((one, other) => revisionOf(one) - revisionOf(other))
      .find((version) => (bytes += bytesOf(version)) > pageBytes);
    if (last !== undefined) through = revisionOf(last);
    found = found.filter((version) => revisionOf(version) <= through);
    addedBytes = 0;
  };
  for (const { change } of reader.changes(fromRevision, 0, Infinity)) {
    const { key, modRevision } = change;
    if (modRevision > lastPosition) break;
    const isWanted =
      includes(span, key) && revisionOf(change) >= fromRevision && revisionOf(change) <= through;
    if (isWanted && modRevision > partAt(holdings, key).expectedAt) {
      found.push(change);
      if ((addedBytes += bytesOf(change)) > pageBytes) keepPage();
    }
    if (slices.isOver()) await slices.pause();
  }
  keepPage();
  const events: StoreEvent[] = [];
  await slices.forEach(found, (change) => events.push(eventOf(reader, change)));
  return { events, through };
}
