/** Lists changes from the history of the store. Each group reads the keys that it serves. */

import {
  ListStoredChangesResponse,
  type Change,
  type ListStoredChangesRequest,
} from '../../../gen/synod/trail/v1/trail.js';
import type { CancelSignal } from '../../runtime/cancellation.js';
import type { Span } from '../../state/mvcc/spans.js';
import { Page } from '../../trail/search.js';
import { highestRevision, type GroupQueries } from '../shards/queries.js';

/** @param spans the selected keys that the client may read @throws CallError */
export async function storedChangesOfCluster(
  queries: GroupQueries,
  request: ListStoredChangesRequest,
  spans: readonly Span[],
  signal: CancelSignal,
): Promise<Omit<ListStoredChangesResponse, 'isPartial'>> {
  const probes = await queries.askAll(spans, 0, { $case: 'probe', value: true }, signal);
  const revision = Math.max(queries.local.revision, highestRevision(probes));
  const { fromRevision: wantedFrom = 0, toRevision: wantedTo = 0 } = request.revisions ?? {};
  const toRevision = Math.min(wantedTo, revision);
  const revisions = { fromRevision: wantedFrom, toRevision };
  const kind = { $case: 'storedChanges', value: { ...request, revisions } } as const;
  const parts = await queries.visit(
    spans,
    async (span) => {
      const query = { $case: 'span', value: { span, revision: toRevision, kind } } as const;
      return ListStoredChangesResponse.decode(await queries.ask(span.group, query, signal));
    },
    signal,
  );
  const firstRevision = parts.reduce((first, part) => Math.max(first, part.firstRevision), 0);
  let fromRevision = parts.reduce((from, part) => Math.max(from, part.fromRevision), wantedFrom);
  const page = new Page(request.limit);
  const changes: Change[] = [];
  const all = parts.flatMap((part) => part.changes).sort((one, other) => other.revision - one.revision);
  for (const change of all) {
    if (change.revision < fromRevision) break;
    // The parts of one revision stay separate, because each can have a range.
    if (page.add({ ...change })) changes.push(change);
    else fromRevision = change.revision + 1;
  }
  return { changes, fromRevision, firstRevision, revision };
}
