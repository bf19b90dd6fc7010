import { Metadata, status, type ServiceError } from '@grpc/grpc-js';
import { unescape } from 'node:querystring';
import { ErrorInfo } from '../../gen/google/rpc/error_details.js';
import { Status } from '../../gen/google/rpc/status.js';
import type { CallStatus, MetadataEntry, RequestMetadata } from '../grpc-server/call.js';
import { CallError, type CallCode, type CallReason } from './call-error.js';
import { clusterKey } from './metadata.js';

const codes: readonly CallCode[] = [
  'CANCELLED',
  'INVALID_ARGUMENT',
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
  'DEADLINE_EXCEEDED',
  'NOT_FOUND',
  'OUT_OF_RANGE',
  'RESOURCE_EXHAUSTED',
  'FAILED_PRECONDITION',
  'UNIMPLEMENTED',
  'INTERNAL',
  'UNAVAILABLE',
  'UNKNOWN',
];
const reasons: ReadonlySet<string> = new Set<CallReason>([
  'BAD_REQUEST',
  'SESSION_NEVER_ISSUED',
  'SEQUENCE_OUTSIDE_WINDOW',
  'SEQUENCE_REUSED',
  'SESSION_EXPIRED',
  'REQUEST_ID_REUSED',
  'REQUEST_EXPIRED',
  'RESPONSE_LOST',
  'START_IN_FUTURE',
  'ALREADY_ACKNOWLEDGED',
  'VALUE_LIMIT',
  'REQUEST_TOO_LARGE',
  'NOT_TEXT',
  'NOT_PROPOSED',
  'OUTCOME_UNKNOWN',
  'QUEUE_FULL',
  'REPLIES_FULL',
  'PEER_REFUSED',
  'WRONG_RECEIVER',
  'CHANGED_INCARNATION',
  'DISK_FULL',
  'QUOTA_EXCEEDED',
  'WRONG_CLUSTER',
  'INVALID_CREDENTIALS',
  'ACCESS_DENIED',
  'RIGHTS_CHANGED',
  'KEY_NOT_FOUND',
  'LEASE_NOT_FOUND',
  'LEASE_EXISTS',
  'REVISION_COMPACTED',
  'REVISION_IN_FUTURE',
  'NOT_AVAILABLE',
  'MEMBERS_REFUSED',
  'MEMBERS_NOT_READY',
  'MEMBER_REMOVED',
  'NOT_HERE',
  'SEVERAL_UNITS',
  'SEVERAL_GROUPS',
  'SHARDS_REFUSED',
  'UNKNOWN_ORIGIN',
  'UNKNOWN',
]);
const isReason = (text: string): text is CallReason => reasons.has(text);

const errorInfoType = 'type.googleapis.com/google.rpc.ErrorInfo';
const detailsKey = 'grpc-status-details-bin';
const retryKey = 'synod-retry-after-ms';
const leaderKey = 'synod-leader';
const membersKey = 'synod-members';
const heldPrefixKey = 'synod-held-prefix-bin';

const textOf = (metadata: Metadata, key: string): string | undefined => {
  const [value] = metadata.get(key);
  return value === undefined ? undefined : value.toString();
};

/** Metadata of a request for one cluster; undefined for any. */
export function clusterMetadata(clusterId: string | undefined): Metadata {
  const metadata = new Metadata();
  if (clusterId !== undefined) metadata.set(clusterKey, Buffer.from(clusterId, 'utf8'));
  return metadata;
}

/** Encodes an error as `google.rpc.Status`, with its reason in `google.rpc.ErrorInfo`. */
export function toRpcStatus(error: CallError): Status {
  const metadata = new Map<string, string>();
  if (error.retryAfterMs !== undefined) metadata.set(retryKey, String(error.retryAfterMs));
  if (error.leader !== undefined) metadata.set(leaderKey, error.leader);
  if (error.clusterId !== undefined) metadata.set(clusterKey, error.clusterId);
  const info = ErrorInfo.encode({ reason: error.reason, domain: 'synod', metadata }).finish();
  return {
    code: status[error.code],
    message: error.message,
    details: [{ typeUrl: errorInfoType, value: Buffer.from(info) }],
  };
}

/** The trailers have the message twice, percent-encoded and in base64, and most gRPC clients accept 8 KiB of them. */
const messageLimitBytes = 1536;

/** A message can quote a request. Some clients give up the whole connection, with all its calls, if the trailers are too long. */
function withinLimit(message: string): string {
  if (Buffer.byteLength(message) <= messageLimitBytes) return message;
  const start = Buffer.alloc(messageLimitBytes);
  // This writes only whole characters.
  const length = start.write(message);
  return `${start.toString('utf8', 0, length)}…`;
}

/** Encodes an error as the end of a call: code, message, details and trailers. */
export function toCallStatus(error: CallError): CallStatus {
  const message = withinLimit(error.message);
  const metadata: MetadataEntry[] = [
    [detailsKey, Status.encode({ ...toRpcStatus(error), message }).finish()],
  ];
  if (error.retryAfterMs !== undefined) metadata.push([retryKey, String(error.retryAfterMs)]);
  if (error.leader !== undefined) metadata.push([leaderKey, error.leader]);
  if (error.clusterId !== undefined) metadata.push([clusterKey, Buffer.from(error.clusterId, 'utf8')]);
  if (error.heldPrefix !== undefined) metadata.push([heldPrefixKey, Buffer.from(error.heldPrefix, 'latin1')]);
  return { code: status[error.code], message, metadata };
}

let latest:
  | {
      readonly leader: string | undefined;
      readonly members: number;
      readonly trailers: readonly MetadataEntry[];
    }
  | undefined;

/**
 * The trailers of a reply: the address of the leader, if another replica leads, and the hash of the members' addresses. They are the
 * same object until either changes, so that the server encodes them once.
 */
export function routingTrailers(
  leader: string | undefined,
  members = 0,
): readonly MetadataEntry[] | undefined {
  if (leader === undefined && members === 0) return undefined;
  if (latest?.members === members && latest.leader === leader) return latest.trailers;
  const trailers: MetadataEntry[] = [];
  if (leader !== undefined) trailers.push([leaderKey, leader]);
  if (members !== 0) trailers.push([membersKey, String(members)]);
  latest = { leader, members, trailers };
  return trailers;
}

/** The hash of the members' addresses in the trailers of a reply; 0 if they have none. */
export const membersOf = (trailers: Metadata): number => Number(textOf(trailers, membersKey) ?? 0);

/** The prefix whose write rate has rejected a call, as a binary string. */
export const heldPrefixOf = (trailers: Metadata): string | undefined =>
  trailers.get(heldPrefixKey)[0]?.toString('latin1');

/** The address of the leader in the trailers of a reply or an error. */
export const leaderOf = (trailers: Metadata): string | undefined => textOf(trailers, leaderKey);

const errorInfoOf = ({ details }: Pick<Status, 'details'>): ErrorInfo | undefined => {
  const detail = details.find(({ typeUrl }) => typeUrl === errorInfoType);
  return detail && ErrorInfo.decode(detail.value);
};

const reasonOf = (details: Buffer): CallReason => {
  try {
    const reason = errorInfoOf(Status.decode(details))?.reason ?? '';
    return isReason(reason) ? reason : 'UNKNOWN';
  } catch {
    return 'UNKNOWN';
  }
};

const codesByNumber = new Map<number, CallCode>(codes.map((code) => [status[code], code]));
const codeOf = (number: number): CallCode => codesByNumber.get(number) ?? 'UNKNOWN';

/** Decodes the output of `toRpcStatus`. @throws Error if the details do not decode */
export function fromRpcStatus(error: Status): CallError {
  const { reason = '', metadata } = errorInfoOf(error) ?? {};
  const retryAfterMs = Number(metadata?.get(retryKey) ?? NaN);
  const leader = metadata?.get(leaderKey);
  const clusterId = metadata?.get(clusterKey);
  return new CallError({
    code: codeOf(error.code),
    reason: isReason(reason) ? reason : 'UNKNOWN',
    message: error.message,
    ...(Number.isFinite(retryAfterMs) ? { retryAfterMs } : {}),
    ...(leader === undefined ? {} : { leader }),
    ...(clusterId === undefined ? {} : { clusterId }),
  });
}

/** Decodes the code, reason and message of `toCallStatus`. Returns undefined for the status OK. */
export function fromTrailers(trailers: RequestMetadata): CallError | undefined {
  const [code, details] = [trailers.get('grpc-status'), trailers.getBinary(detailsKey)];
  if (code === '0') return undefined;
  return new CallError({
    code: codeOf(Number(code)),
    reason: details === undefined ? 'UNKNOWN' : reasonOf(details),
    message: unescape(trailers.get('grpc-message') ?? ''),
  });
}

export const silentServerText =
  'the server did not respond on the new connection; it may be hung or require TLS';

/** Removes the words of grpc-js around the reason why there is no connection. */
function messageOf({ details }: ServiceError): string {
  const [, reason] =
    /^No connection established\. Last error: (?:\w*Error: )?(.*)\. Resolution note: /s.exec(details) ?? [];
  // The message of grpc-js for a connection that ends before the first frame of the server.
  if (reason?.startsWith('Failed to connect')) return silentServerText;
  return reason ?? details;
}

/** Decodes the output of `toCallStatus`. Errors of other servers and of grpc-js itself get the reason UNKNOWN. */
export function fromServiceError(error: ServiceError): CallError {
  const [details] = error.metadata.get(detailsKey);
  const retryAfterMs = Number(textOf(error.metadata, retryKey) ?? NaN);
  const leader = leaderOf(error.metadata);
  const clusterId = textOf(error.metadata, clusterKey);
  return new CallError({
    code: codeOf(error.code),
    reason: Buffer.isBuffer(details) ? reasonOf(details) : 'UNKNOWN',
    message: messageOf(error),
    ...(Number.isFinite(retryAfterMs) ? { retryAfterMs } : {}),
    ...(leader === undefined ? {} : { leader }),
    ...(clusterId === undefined ? {} : { clusterId }),
  });
}
