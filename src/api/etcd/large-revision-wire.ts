import type { MessagePart } from '../../grpc-server/message-parts.js';
import { ReadExpired } from '../../runtime/table.js';
import type { StoreEvent } from '../../state/mvcc/chunk.js';
import { ChangesCompacted, type LargeRevision } from './large-revision.js';
import { messageLimitBytes } from './range-encoding.js';
import {
  encodedEventsBytes,
  encodeEvents,
  encodeWatchReply,
  eventBytes,
  fragmentLimitBytes,
  type WatchReply,
} from './watch-wire.js';

/** The fields of a response other than its events. */
type Head = Required<Pick<WatchReply, 'header' | 'watchId' | 'hasPrevious'>>;

/**
 * Yields functions that encode the parts of one response. A message begins with its length, so the events are read twice. Each function
 * empties its page, because a slow client would keep the events in memory beside their bytes.
 */
export async function* responseInParts(head: Head, large: LargeRevision): AsyncGenerator<() => MessagePart> {
  const first = encodeWatchReply(head);
  let messageBytes = first.length;
  for await (const page of large.pages(false)) {
    messageBytes += encodedEventsBytes(page, head.hasPrevious);
    // No client can receive this revision, so it must list the keys again.
    if (messageBytes > messageLimitBytes) throw new ChangesCompacted(large.revision + 1);
  }
  if (messageBytes === first.length) return;
  yield () => ({ bytes: first, offset: 0, messageBytes });
  let end = first.length;
  for await (const page of large.pages(true)) {
    const offset = end;
    end += encodedEventsBytes(page, head.hasPrevious);
    if (end > messageBytes) break;
    if (page.length > 0)
      yield () => ({ bytes: encodeEvents(page.splice(0), head.hasPrevious), offset, messageBytes });
    if (end === messageBytes) return;
  }
  // A snapshot that was installed between the two readings can lack previous versions.
  throw new ReadExpired();
}

/**
 * Yields functions that encode the fragments of one response.
 * @param isCrowded whether a fragment must end with its page, to save memory
 */
export async function* responseInFragments(
  head: Head,
  large: LargeRevision,
  isCrowded: () => boolean,
): AsyncGenerator<() => Uint8Array> {
  const gathered: StoreEvent[] = [];
  let bytes = 0;
  const take = (fragment: boolean): (() => Uint8Array) => {
    const events = gathered.splice(0);
    bytes = 0;
    return () => encodeWatchReply({ ...head, events: events.splice(0), fragment });
  };
  for await (const page of large.pages(true)) {
    for (const event of page) {
      const isFull = bytes + eventBytes(event) > fragmentLimitBytes || (event === page[0] && isCrowded());
      if (isFull && gathered.length > 0) yield take(true);
      gathered.push(event);
      bytes += eventBytes(event);
    }
  }
  if (gathered.length > 0) yield take(false);
}
