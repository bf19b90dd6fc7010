import { rowsOf, type Table, type TableBatch } from '../../runtime/table.js';
import { openStore } from '../mvcc/disk/counters.js';
import { addressOf, after, sections } from '../mvcc/disk/layout.js';
import { emptyStore } from '../mvcc/store.js';
import { tallyFor } from '../mvcc/tally.js';
import type { NewSink, StateBuilder } from './builder.js';
import { storeChunks } from './store-chunks.js';
import { createSnapshot, type ViewSnapshot } from './writer.js';

// A state file holds everything but the versions as a snapshot of a state without keys: slot, members, users, sessions, requests and
// leases. These stay in memory, and each commit rewrites them. The row before the chunks has the digest of the whole state.

/** Yields the bytes of each chunk. */
export function* putRest(batch: TableBatch, table: Table, { view, digest }: ViewSnapshot): Generator<number> {
  const empty = emptyStore(view.store.counters.limits).view();
  const counters = { ...empty, leases: (view.store.versions ?? empty).leases };
  const rest = createSnapshot({
    ...view,
    store: { counters, chunks: (limit) => storeChunks(counters, limit) },
  });
  batch.put(sections.rest, digest);
  let count = 0;
  for (const chunk of rest.chunks()) {
    batch.put(sections.rest + addressOf(count), chunk);
    count += 1;
    yield chunk.length;
  }
  for (const [name] of rowsOf({ table }, sections.rest + addressOf(count), after(sections.rest)))
    batch.delete(name);
}

/** Returns a finished builder whose store reads from the table. @throws TableDamage, InvalidSnapshot */
export function readState(table: Table, newBuilder: (newSink: NewSink) => StateBuilder): StateBuilder {
  const builder = newBuilder((revisions, leases) =>
    tallyFor(revisions, leases, () => openStore(table, leases)),
  );
  for (const [, chunk] of rowsOf({ table }, sections.rest + addressOf(0), after(sections.rest)))
    builder.take(chunk);
  builder.finish();
  const { digest } = builder.snapshot();
  if (table.get(sections.rest)?.equals(digest) !== true)
    throw table.damaged('its parts are of different commits');
  return builder;
}
