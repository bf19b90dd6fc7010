import type { MessageInParts } from '../../grpc-server/call.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import type { Sliced, Steps } from '../../runtime/time-slices.js';
import { KeySet } from '../../state/auth/key-set.js';
import type { LeaseId } from '../../state/mvcc/version.js';
import type { ReadView } from '../../state/reads/read-view.js';
import { endless, includes, keyRangeOf, type Span } from '../../state/mvcc/spans.js';
import { keyParts } from '../etcd/lease-keys.js';

export const spanTags = tagsOf('synod.group.v1.SpanResponse', { keys: 4 });

const encodeKeys = Writer.encoder((writer, keys: readonly string[]) => {
  for (const key of keys) writer.text(spanTags.keys, key);
});

/** The request that asks can hold the shared memory of this replica, so this one has only its own limit. */
function* keysWithin(view: ReadView, id: LeaseId, span: Span): Steps<string> {
  const memory = view.copyMemory();
  for (const key of view.leaseReads.keys(id))
    yield key !== undefined && includes(span, key) ? memory.countKey(key) : undefined;
}

/** Encodes the `SpanResponse` with the keys that a lease has in a span; see `leasedKeys`. @throws TooManyKeys */
export function* encodeLeasedKeys(view: ReadView, id: LeaseId, span: Span): Sliced<MessageInParts> {
  const parts: Uint8Array[] = [];
  for (const keys of keyParts(keysWithin(view, id, span))) {
    if (keys.length > 0) parts.push(encodeKeys(keys));
    yield;
  }
  return { length: parts.reduce((sum, { length }) => sum + length, 0), parts };
}

/** As `encodeLeasedKeys`, with only one key that is not permitted, if there is any. */
export function* encodeKeyOutside(
  view: ReadView,
  id: LeaseId,
  span: Span,
  permitted: readonly Span[],
): Sliced<MessageInParts> {
  // Keys beyond the span can be stale copies from a move. The end "\0" has no key before it, and would stand for an unlimited range.
  const ignored = [{ start: '', end: span.start }, ...permitted, { start: span.end, end: endless }].filter(
    ({ start, end }) => start < end && end !== '\0',
  );
  const key = yield* view.leaseReads.keyOutside(id, new KeySet(ignored.map(keyRangeOf)));
  const encoded = encodeKeys(key === undefined ? [] : [key]);
  return { length: encoded.length, parts: [encoded] };
}
