import { keyValueTags as tags } from '../../etcd-data/messages.js';
import { revisionOf, valueBytesOf, type Version } from '../../state/mvcc/version.js';
import { TooManyKeys, type RequestMemory } from '../../state/reads/request-memory.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import type { RangeReply } from '../call/range-reply.js';
import type { TimeSlices } from '../../runtime/time-slices.js';

export const rangeTags = tagsOf('etcdserverpb.RangeResponse', { header: 1, kvs: 2, more: 3, count: 4 });
export const putTags = tagsOf('etcdserverpb.PutResponse', { header: 1, prevKv: 2 });
const streamTags = tagsOf('etcdserverpb.RangeStreamResponse', { rangeResponse: 1 });

/** A part ends with the key that reaches this length. */
const partBytes = 64 * 1024;
export const messageLimitBytes = 2 ** 31 - 1;

/** An encoded message, whose parts are produced when they are sent. */
export interface EncodedReply {
  readonly length: number;
  readonly parts: Iterable<Uint8Array>;
}

const noBytes = Buffer.alloc(0);

/** Writes a field with a `KeyValue`. */
export function writeKeyValue(writer: Writer, tag: number, version: Version, keysOnly = false): void {
  writer.begin(tag).binaryString(tags.key, version.key).number(tags.createRevision, version.createRevision);
  writer.number(tags.modRevision, revisionOf(version)).number(tags.version, version.version);
  if (!keysOnly) writer.lazyBinaryString(tags.value, version, valueBytesOf(version));
  writer.optionalNumber(tags.lease, version.lease).end();
}

export const keyValueBytes: (version: Version, keysOnly: boolean) => number = Writer.sizer(
  (writer, version: Version, keysOnly: boolean) => writeKeyValue(writer, rangeTags.kvs, version, keysOnly),
);

type KeyValues = Pick<RangeReply, 'versions' | 'keysOnly' | 'tail'>;

/** Encodes a repeated field of `KeyValue` in parts. An empty one stands for work after which the caller should pause. */
function* keyValueParts(
  { versions, keysOnly, tail }: KeyValues,
  tag: number = rangeTags.kvs,
): Generator<Buffer> {
  let next = 0;
  const encodePart = Writer.encoder((writer, start: number) => {
    for (next = start; writer.position < partBytes && next < versions.length; next += 1) {
      const version = versions[next];
      if (version !== undefined) writeKeyValue(writer, tag, version, keysOnly);
    }
  });
  while (next < versions.length) yield encodePart(next);
  for (const page of tail?.pages() ?? []) {
    yield* keyValueParts({ versions: page, keysOnly }, tag);
    yield noBytes;
  }
}

/** Encodes the fields of a response other than `kvs`. */
const encodeRest = Writer.encoder((writer, { header, more, count }: RangeReply) =>
  writer.bytes(rangeTags.header, header).number(rangeTags.more, Number(more)).number(rangeTags.count, count),
);

/** Encodes the response to a request for one key. */
export const encodeKey: (header: Uint8Array, version: Version | undefined) => Uint8Array = Writer.encoder(
  (writer, header, version) => {
    writer.bytes(rangeTags.header, header);
    if (version !== undefined) writeKeyValue(writer.number(rangeTags.count, 1), rangeTags.kvs, version);
  },
);

/** Encodes a PutResponse without a previous value. */
export const encodePut: (header: Uint8Array) => Uint8Array = Writer.encoder((writer, header) =>
  writer.bytes(putTags.header, header),
);

/** Encodes a message that consists of `rest` and a repeated field of `KeyValue`. */
export async function withKeyValues(
  rest: Uint8Array,
  tag: number,
  keyValues: KeyValues,
  slices: TimeSlices,
): Promise<EncodedReply> {
  let { length } = rest;
  for (const [count, version] of keyValues.versions.entries()) {
    length += keyValueBytes(version, keyValues.keysOnly);
    if (length > messageLimitBytes) throw new TooManyKeys(count);
    if (slices.isOver()) await slices.pause();
  }
  const { bytes = 0, keyCount = 0 } = keyValues.tail ?? {};
  if (length + bytes > messageLimitBytes)
    throw new TooManyKeys(
      keyValues.versions.length + Math.floor((keyCount * (messageLimitBytes - length)) / bytes),
    );
  length += bytes;
  const parts = function* () {
    yield rest;
    yield* keyValueParts(keyValues, tag);
  };
  return { length, parts: parts() };
}

/** Encodes a `RangeResponse`. */
export const encodeRange = async (reply: RangeReply, slices: TimeSlices): Promise<EncodedReply> =>
  sentWithin(
    reply.read,
    sentWithin(reply.memory, await withKeyValues(encodeRest(reply), rangeTags.kvs, reply, slices)),
  );

/** @param held is released after the last part */
export const sentWithin = (
  held: Pick<RequestMemory, 'sending'> | undefined,
  { length, parts }: EncodedReply,
): EncodedReply => ({
  length,
  parts: held?.sending(parts) ?? parts,
});

/** Encodes messages `RangeStreamResponse`. Only the last one has a header and the count. Empty ones stand for pauses. */
export function encodeRangeStream(reply: RangeReply): Iterable<Uint8Array> {
  const messages = reply.memory?.sending(streamedMessages(reply)) ?? streamedMessages(reply);
  return reply.read?.sending(messages) ?? messages;
}

function* streamedMessages(reply: RangeReply): Generator<Buffer> {
  let last: Uint8Array = noBytes;
  for (const part of keyValueParts(reply)) {
    if (part.length === 0) yield part;
    else {
      if (last.length > 0) yield encodeStreamResponse(last, noBytes);
      last = part;
    }
  }
  yield encodeStreamResponse(last, encodeRest(reply));
}

const encodeStreamResponse = Writer.encoder((writer, keyValues: Uint8Array, rest: Uint8Array) =>
  writer.begin(streamTags.rangeResponse).fields(keyValues).fields(rest).end(),
);
