import type { WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import { Event_EventType as EventType } from '../../../gen/mvccpb/kv.js';
import type { StoreEvent } from '../../state/mvcc/history.js';
import { isTombstone, valueBytesOf, type Version } from '../../state/mvcc/version.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import { writeKeyValue } from './range-encoding.js';

/**
 * A response whose events are encoded when the client can take it. Until then it holds no copies of keys and values. Fields that are
 * not given have their default.
 */
export interface WatchReply extends Partial<Omit<WatchResponse, 'header' | 'events'>> {
  /** Encoded. */
  readonly header: Uint8Array;
  readonly events?: readonly StoreEvent[];
  /** Whether the events contain the versions before. */
  readonly hasPrevious?: boolean;
}

const tags = tagsOf('etcdserverpb.WatchResponse', {
  header: 1,
  watchId: 2,
  created: 3,
  canceled: 4,
  compactRevision: 5,
  cancelReason: 6,
  fragment: 7,
  events: 11,
});
const eventTags = tagsOf('mvccpb.Event', { type: 1, kv: 2, prevKv: 3 });

const encodeEvent = Writer.encoder((writer, { change, before }: StoreEvent, hasPrevious: boolean) => {
  writer.begin(tags.events).number(eventTags.type, isTombstone(change) ? EventType.DELETE : EventType.PUT);
  writeKeyValue(writer, eventTags.kv, change);
  if (hasPrevious && before !== undefined) writeKeyValue(writer, eventTags.prevKv, before);
  writer.end();
});

/** The watchers of a key receive the same event one after the other. */
let last: { readonly event: StoreEvent; readonly hasPrevious: boolean; readonly bytes: Buffer } | undefined;

function encodedEvent(event: StoreEvent, hasPrevious: boolean): Buffer {
  if (last?.event !== event || last.hasPrevious !== hasPrevious)
    last = { event, hasPrevious, bytes: encodeEvent(event, hasPrevious) };
  return last.bytes;
}

const encodeResponse = Writer.encoder((writer, reply: WatchReply, events: readonly Buffer[]) => {
  writer.bytes(tags.header, reply.header);
  if (reply.watchId) writer.optionalNumber(tags.watchId, reply.watchId);
  if (reply.created) writer.number(tags.created, 1);
  if (reply.canceled) writer.number(tags.canceled, 1);
  if (reply.compactRevision) writer.optionalNumber(tags.compactRevision, reply.compactRevision);
  if (reply.cancelReason) writer.text(tags.cancelReason, reply.cancelReason);
  if (reply.fragment) writer.number(tags.fragment, 1);
  for (const event of events) writer.fields(event);
});

export const encodeWatchReply = (reply: WatchReply): Buffer =>
  encodeResponse(reply, reply.events?.map((event) => encodedEvent(event, reply.hasPrevious === true)) ?? []);

/** Everything in an encoded version but its key and value, at most. Also covers the other fields of a response. */
const overheadBytes = 100;

const versionBytes = (version: Version): number => version.key.length + valueBytesOf(version) + overheadBytes;

/** An upper bound for an encoded event, with the version before. */
export const eventBytes = ({ change, before }: StoreEvent): number =>
  versionBytes(change) + (before === undefined ? 0 : versionBytes(before));

const fragmentLimitBytes = 2 * 1024 * 1024;

/** Divides events into pieces that fit into one message each. An event that does not is alone. */
export function fragmentsOf(events: readonly StoreEvent[]): StoreEvent[][] {
  const fragments: StoreEvent[][] = [];
  let bytes = Infinity;
  for (const event of events) {
    bytes += eventBytes(event);
    const last = fragments.at(-1);
    if (last !== undefined && bytes <= fragmentLimitBytes) last.push(event);
    else {
      fragments.push([event]);
      bytes = overheadBytes + eventBytes(event);
    }
  }
  return fragments;
}
