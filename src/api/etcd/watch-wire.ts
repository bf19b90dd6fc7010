import { WatchResponse } from '../../../gen/etcdserverpb/rpc.js';
import { Event_EventType as EventType, type Event } from '../../../gen/mvccpb/kv.js';
import type { StoreEvent } from '../../state/mvcc/history.js';
import { isTombstone, valueBytesOf, type Version } from '../../state/mvcc/version.js';
import { keyValueOf } from './range.js';

/**
 * A response whose events are encoded when the client can take it. Until then it holds no copies of keys and values. Fields that are
 * not given have their default.
 */
export interface WatchReply extends Partial<Omit<WatchResponse, 'events'>> {
  readonly events?: readonly StoreEvent[];
  /** Whether the events contain the versions before. */
  readonly hasPrevious?: boolean;
}

const eventOf = ({ change, before }: StoreEvent, hasPrevious: boolean): Event => ({
  type: isTombstone(change) ? EventType.DELETE : EventType.PUT,
  kv: keyValueOf(change),
  prevKv: hasPrevious && before !== undefined ? keyValueOf(before) : undefined,
});

const emptyResponse: WatchResponse = {
  header: undefined,
  watchId: 0n,
  created: false,
  canceled: false,
  compactRevision: 0n,
  cancelReason: '',
  fragment: false,
  events: [],
};

export const encodeWatchReply = ({ events = [], hasPrevious = false, ...fields }: WatchReply): Buffer =>
  Buffer.from(
    WatchResponse.encode({
      ...emptyResponse,
      ...fields,
      events: events.map((event) => eventOf(event, hasPrevious)),
    }).finish(),
  );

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
