import { readWriteRequest, type WriteRequest } from '../../state/codec/wire.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { FieldReader } from '../../runtime/protobuf.js';

/** Tag of the field `key` in a RangeRequest. */
const keyTag = 0x0a;

/** A RangeRequest for the present value of one key. */
export interface KeyRequest {
  readonly onlyKey: string;
}

/** Returns undefined unless the message has a key and nothing else. */
export function readKeyRequest(message: Uint8Array): KeyRequest | undefined {
  const reader = new FieldReader(message);
  const key = reader.bytes(keyTag);
  return key === undefined || key.length === 0 || !reader.isAtEnd
    ? undefined
    : { onlyKey: toBinaryString(key) };
}

/**
 * Reads a PutRequest, whose key and value have the tags of those of KVService. Returns undefined unless it has nothing else, and
 * both are texts within the limits of KVService.
 */
export function readPutRequest(message: Uint8Array): WriteRequest | undefined {
  const request = readWriteRequest('put', message);
  // A field 3 with bytes is a session there, and unknown here.
  return request?.session === undefined ? request : undefined;
}
