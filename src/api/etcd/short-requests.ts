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
