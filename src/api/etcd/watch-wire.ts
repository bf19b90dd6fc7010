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

function writeEvent(writer: Writer, { change, before }: StoreEvent, hasPrevious: boolean): void {
  writer.begin(tags.events).number(eventTags.type, isTombstone(change) ? EventType.DELETE : EventType.PUT);
  writeKeyValue(writer, eventTags.kv, change);
  if (hasPrevious && before !== undefined) writeKeyValue(writer, eventTags.prevKv, before);
  writer.end();
}

function writeEvents(writer: Writer, events: readonly StoreEvent[], hasPrevious: boolean): void {
  for (const event of events) writeEvent(writer, event, hasPrevious);
}

type OfEvents<Result> = (events: readonly StoreEvent[], hasPrevious: boolean) => Result;

/** Encodes events that continue a response. */
export const encodeEvents: OfEvents<Buffer> = Writer.encoder(writeEvents);
/** Reads no values. */
export const encodedEventsBytes: OfEvents<number> = Writer.sizer(writeEvents);

/** Where the events begin in the response that was encoded last. */
let eventsOffset = 0;

const encodeResponse = Writer.encoder((writer, reply: WatchReply, encodedEvents: Buffer | undefined) => {
  writer.bytes(tags.header, reply.header);
  if (reply.watchId) writer.optionalNumber(tags.watchId, reply.watchId);
  if (reply.created) writer.number(tags.created, 1);
  if (reply.canceled) writer.number(tags.canceled, 1);
  if (reply.compactRevision) writer.optionalNumber(tags.compactRevision, reply.compactRevision);
  if (reply.cancelReason) writer.text(tags.cancelReason, reply.cancelReason);
  if (reply.fragment) writer.number(tags.fragment, 1);
  eventsOffset = writer.position;
  if (encodedEvents !== undefined) writer.fields(encodedEvents);
  else writeEvents(writer, reply.events ?? [], reply.hasPrevious === true);
});

/** The watchers of a key receive the same event one after the other, so they copy it from the response of the first. */
let last: { readonly event: StoreEvent; readonly hasPrevious: boolean; readonly bytes: Buffer } | undefined;

export function encodeWatchReply(reply: WatchReply): Buffer {
  const { events, hasPrevious = false } = reply;
  const event = events?.length === 1 ? events[0] : undefined;
  if (event === undefined) return encodeResponse(reply, undefined);
  if (last?.event === event && last.hasPrevious === hasPrevious) return encodeResponse(reply, last.bytes);
  const response = encodeResponse(reply, undefined);
  last = { event, hasPrevious, bytes: response.subarray(eventsOffset) };
  return response;
}

/** Everything in an encoded version but its key and value, at most. Also covers the other fields of a response. */
const overheadBytes = 100;

export const versionBytes = (version: Version): number =>
  version.key.length + valueBytesOf(version) + overheadBytes;

/** An upper bound for an encoded event, with the version before. */
export const eventBytes = ({ change, before }: StoreEvent): number =>
  versionBytes(change) + (before === undefined ? 0 : versionBytes(before));

export const fragmentLimitBytes = 2 * 1024 * 1024;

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
