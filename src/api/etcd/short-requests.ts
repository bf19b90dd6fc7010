import { readWriteRequest, type WriteRequest } from '../../state/codec/wire.js';
import { Reader, tagsOf } from '../../runtime/protobuf.js';

const tags = tagsOf('etcdserverpb.RangeRequest', { key: 1 });

/** A RangeRequest for the present value of one key. */
export interface KeyRequest {
  readonly onlyKey: string;
}

/** Returns undefined unless the message has a key and nothing else. */
export function readKeyRequest(message: Uint8Array): KeyRequest | undefined {
  const reader = new Reader(message);
  const onlyKey = reader.binaryString(tags.key) ?? '';
  return onlyKey === '' ? undefined : reader.complete({ onlyKey });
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
