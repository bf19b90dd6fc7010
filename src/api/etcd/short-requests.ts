import type { WatchRequest } from '../../../gen/etcdserverpb/rpc.js';
import { Reader, tagsOf } from '../../runtime/protobuf.js';
import type { LeaseId } from '../../state/mvcc/version.js';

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

const renewalTags = tagsOf('etcdserverpb.LeaseKeepAliveRequest', { ID: 1 });

/** Returns undefined unless the message has a lease and nothing else. */
export function readRenewalRequest(message: Uint8Array): LeaseId | undefined {
  const reader = new Reader(message);
  return reader.complete(reader.decimal(renewalTags.ID));
}

const watchTags = tagsOf('etcdserverpb.WatchRequest', { cancelRequest: 2 });
const cancelTags = tagsOf('etcdserverpb.WatchCancelRequest', { watchId: 1 });

/** A client that stops cancels all of its watches at once. Returns undefined for any other WatchRequest. */
export function readCancelRequest(message: Uint8Array): WatchRequest | undefined {
  const reader = new Reader(message);
  if (!reader.enterLast(watchTags.cancelRequest)) return undefined;
  const value = { watchId: BigInt(reader.number(cancelTags.watchId)) };
  return reader.complete({ requestUnion: { $case: 'cancelRequest', value } });
}
