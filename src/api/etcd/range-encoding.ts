import { KeyValue } from '../../../gen/mvccpb/kv.js';
import type { LeaseId, Version } from '../../state/mvcc/version.js';
import type { Clock } from '../../runtime/clock.js';
import {
  bytesFieldBytes,
  numberFieldBytes,
  textFieldBytes,
  varintBytes,
  writeBytesField,
  writeLength,
  writeNumberField,
  writeTextField,
} from '../../runtime/protobuf.js';
import type { Field } from '../../runtime/protobuf-fields.js';
import type { Selected } from './range.js';
import { TimeSlices } from './time-slices.js';

/** Tags of `RangeResponse`, `KeyValue` and `RangeStreamResponse`. */
const tags = {
  header: 0x0a,
  keyValue: 0x12,
  more: 0x18,
  count: 0x20,
  key: 0x0a,
  createRevision: 0x10,
  modRevision: 0x18,
  version: 0x20,
  value: 0x2a,
  rangeResponse: 0x0a,
} as const;

/** A part ends with the key that reaches this length. */
const partBytes = 64 * 1024;

/** What a reply to a range request contains. */
export interface RangeReply extends Selected {
  /** Encoded. */
  readonly header: Uint8Array;
}

/** An encoded message, whose parts are produced when they are sent. */
export interface EncodedReply {
  readonly length: number;
  readonly parts: Iterable<Uint8Array>;
}

const noBytes = Buffer.alloc(0);

/** The field `lease`, whose number can have 64 bits. */
const leaseField = (lease: LeaseId | undefined): Uint8Array =>
  lease === undefined
    ? noBytes
    : KeyValue.encode({
        ...{ key: noBytes, value: noBytes, createRevision: 0n, modRevision: 0n, version: 0n },
        lease: BigInt(lease),
      }).finish();

/** Encoded size of a `KeyValue`. */
function sizeOf(version: Version, keysOnly: boolean): number {
  const bytes =
    textFieldBytes(version.key.length) +
    numberFieldBytes(version.createRevision) +
    numberFieldBytes(version.modRevision) +
    numberFieldBytes(version.version);
  return keysOnly ? bytes : bytes + textFieldBytes(version.value.length) + leaseField(version.lease).length;
}

function writeKeyValue(
  target: Buffer,
  version: Version,
  keysOnly: boolean,
  offset: number,
  tag: number = tags.keyValue,
): number {
  let end = writeLength(target, tag, sizeOf(version, keysOnly), offset);
  end = writeTextField(target, tags.key, version.key, version.key.length, end);
  end = writeNumberField(target, tags.createRevision, version.createRevision, end);
  end = writeNumberField(target, tags.modRevision, version.modRevision, end);
  end = writeNumberField(target, tags.version, version.version, end);
  if (keysOnly) return end;
  end = writeTextField(target, tags.value, version.value, version.value.length, end);
  const lease = leaseField(version.lease);
  target.set(lease, end);
  return end + lease.length;
}

/** A field with a `KeyValue`. */
export const keyValueField = (tag: number, version: Version, keysOnly: boolean): Field => ({
  bytes: bytesFieldBytes(sizeOf(version, keysOnly)),
  write: (target, offset) => writeKeyValue(target, version, keysOnly, offset, tag),
});

/** Encodes the field `kvs` of a response in parts. */
function* keyValueParts({ versions, keysOnly }: RangeReply): Generator<Buffer> {
  for (let start = 0; start < versions.length;) {
    let length = 0;
    let next = start;
    for (; length < partBytes && next < versions.length; next += 1) {
      const version = versions[next];
      if (version !== undefined) length += bytesFieldBytes(sizeOf(version, keysOnly));
    }
    const part = Buffer.allocUnsafe(length);
    let end = 0;
    for (const version of versions.slice(start, next)) end = writeKeyValue(part, version, keysOnly, end);
    yield part;
    start = next;
  }
}

/** Encoded size of the fields of a response without `kvs`. */
const sizeOfRest = ({ header, more, count }: RangeReply): number =>
  bytesFieldBytes(header.length) + numberFieldBytes(Number(more)) + numberFieldBytes(count);

function writeRest(target: Uint8Array, { header, more, count }: RangeReply): number {
  const end = writeBytesField(target, tags.header, header, 0);
  return writeNumberField(target, tags.count, count, writeNumberField(target, tags.more, Number(more), end));
}

function encodeRest(reply: RangeReply): Uint8Array {
  const bytes = Buffer.allocUnsafe(sizeOfRest(reply));
  writeRest(bytes, reply);
  return bytes;
}

/** Encodes the reply to a request for one key. */
export function encodeKey(header: Uint8Array, version: Version | undefined): Uint8Array {
  const reply = { header, versions: [], more: false, count: version === undefined ? 0 : 1, keysOnly: false };
  const restBytes = sizeOfRest(reply);
  if (version === undefined) return encodeRest(reply);
  const bytes = Buffer.allocUnsafe(restBytes + bytesFieldBytes(sizeOf(version, false)));
  writeKeyValue(bytes, version, false, writeRest(bytes, reply));
  return bytes;
}

/** The bytes of a PutResponse without a former value. */
export function encodePut(header: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(bytesFieldBytes(header.length));
  writeBytesField(bytes, tags.header, header, 0);
  return bytes;
}

/** Encodes a `RangeResponse`. */
export async function encodeRange(reply: RangeReply, clock: Clock): Promise<EncodedReply> {
  const rest = encodeRest(reply);
  let { length } = rest;
  await new TimeSlices(clock).forEach(reply.versions, (version) => {
    length += bytesFieldBytes(sizeOf(version, reply.keysOnly));
  });
  const parts = function* () {
    yield rest;
    yield* keyValueParts(reply);
  };
  return { length, parts: parts() };
}

/** Encodes messages `RangeStreamResponse`. Only the last one has a header and the count. */
export function* encodeRangeStream(reply: RangeReply): Generator<Buffer> {
  let last: Uint8Array = noBytes;
  for (const part of keyValueParts(reply)) {
    if (last.length > 0) yield streamResponse(last);
    last = part;
  }
  yield streamResponse(last, encodeRest(reply));
}

function streamResponse(...fields: readonly Uint8Array[]): Buffer {
  const length = fields.reduce((sum, bytes) => sum + bytes.length, 0);
  const start = Buffer.allocUnsafe(1 + varintBytes(length));
  writeLength(start, tags.rangeResponse, length, 0);
  return Buffer.concat([start, ...fields]);
}
