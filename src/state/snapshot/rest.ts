import { HashSum } from '../../runtime/hash.js';
import type { Table, TableBatch } from '../../runtime/table.js';
import {
  hasDigest,
  openStore,
  putRequestBlocks,
  putRestRows,
  requestBlocks,
  restChunks,
} from '../mvcc/disk/file.js';
import { emptyStore } from '../mvcc/store.js';
import { tallyFor } from '../mvcc/tally.js';
import { addHashes } from '../sessions/kept-requests.js';
import type { NewSink, StateBuilder } from './builder.js';
import { storeChunks } from '../chunks/store-chunks.js';
import { createSnapshot, type ViewSnapshot } from './writer.js';

// A state file holds everything but the versions as a snapshot of a state without keys: slot, members, users, sessions, requests and
// leases. These stay in memory, and each commit rewrites them. The row before the chunks has the digest of the whole state.
// The blocks of request ids have rows of their own, because they can be long and do not change.

/** Yields the bytes of each chunk that the next commit writes again. */
export function* putRest(batch: TableBatch, table: Table, { view, digest }: ViewSnapshot): Generator<number> {
  const empty = emptyStore(view.store.counters.limits).view();
  const counters = { ...empty, leases: (view.store.versions ?? empty).leases };
  const { blocks, forgotten } = view.requests.kept;
  const kept = { blocks: [], forgotten };
  const sum = new HashSum();
  sum.add(view.requests.queuesSum);
  addHashes(sum, kept);
  yield* putRequestBlocks(batch, table, blocks);
  const rest = createSnapshot({
    ...view,
    requests: { ...view.requests, kept, sum },
    store: { counters, chunks: (limit) => storeChunks(counters, limit) },
  });
  yield* putRestRows(batch, table, digest, rest.chunks());
}

/** Returns a finished builder whose store reads from the table. @throws TableDamage, InvalidSnapshot */
export function readState(table: Table, newBuilder: (newSink: NewSink) => StateBuilder): StateBuilder {
  const builder = newBuilder((revisions, leases) =>
    tallyFor(revisions, leases, () => openStore(table, leases)),
  );
  for (const chunk of restChunks(table)) builder.take(chunk);
  builder.finish();
  for (const block of requestBlocks(table)) builder.addKeptRequests({ blocks: [block], forgotten: [] });
  const { digest } = builder.snapshot();
  if (!hasDigest(table, digest)) throw table.damaged('its parts are of different commits');
  return builder;
}
