import { BinaryReader } from '@bufbuild/protobuf/wire';
import {
  Part as ChunkMessage,
  type Opening as HeaderMessage,
  type Reply as ReplyMessage,
  type Request as RequestMessage,
  type StoreRevisions as StoreRevisionsMessage,
  type Version as VersionMessage,
  type Limits as LimitsMessage,
} from '../../../gen/synod/snapshot/v1/snapshot.js';
import { bufferOf } from '../../runtime/bytes.js';
import { hash64Bytes, hash64From } from '../../runtime/hash.js';
import { requestLimitsProblem } from '../limits.js';
import { quotaOrigins, type ClusterLimits } from '../quotas/quota.js';
import { hashText } from '../../runtime/hashed-text.js';
import { isStoreRefusal } from '../mvcc/transaction.js';
import { hashBytes, type HashedBytes } from '../mvcc/version.js';
import { clientId, type WriteResult } from '../operation.js';
import { ownerField } from '../auth/owner.js';
import { membershipToWire, membershipFromWire } from '../codec/membership-wire.js';
import type { ReplyFragment } from '../sessions/session-entry.js';
import type { RequestFragment } from '../sessions/recent-requests.js';
import {
  InvalidSnapshot,
  type ChunkContent,
  type SessionFragment,
  type SnapshotHeader,
  type StoreHeader,
  type VersionFragment,
} from '../chunks/format.js';
import { decodeVersions, encodeVersions } from './versions.js';

export const limitsToWire = (limits: ClusterLimits): LimitsMessage => ({
  ...limits,
  origin: quotaOrigins.indexOf(limits.origin),
  requests: limits.requests,
  alarms: [...limits.alarms],
});

export function limitsFromWire(message: LimitsMessage): ClusterLimits {
  const origin = quotaOrigins[message.origin];
  if (origin === undefined) throw new InvalidSnapshot(`the origin ${message.origin} of its quota is unknown`);
  const problem = requestLimitsProblem(message.requests);
  if (problem !== undefined) throw new InvalidSnapshot(problem);
  return { ...message, origin };
}

const storeToWire = ({ limits, ...revisions }: StoreHeader): StoreRevisionsMessage => ({
  ...revisions,
  historyLimitBytes: limits.historyBytes,
  chunkLimitBytes: limits.chunkBytes,
});

const storeFromWire = ({
  historyLimitBytes: historyBytes,
  chunkLimitBytes: chunkBytes,
  ...revisions
}: StoreRevisionsMessage): StoreHeader => ({ ...revisions, limits: { historyBytes, chunkBytes } });

const headerToWire = ({ membership, ...header }: SnapshotHeader): HeaderMessage => ({
  ...header,
  ...membershipToWire(membership, header),
  sessionParameters: { ...header.sessionParameters },
  revisions: header.revisions && storeToWire(header.revisions),
  limits: header.limits && limitsToWire(header.limits),
});

function headerFromWire(message: HeaderMessage): SnapshotHeader {
  const { sessionParameters, through, members, membership, limits, ...counters } = message;
  if (sessionParameters === undefined) throw new InvalidSnapshot('it has no session parameters');
  return {
    ...counters,
    through,
    membership: membershipFromWire({ members, membership }),
    sessionParameters,
    revisions: message.revisions && storeFromWire(message.revisions),
    ...(limits && { limits: limitsFromWire(limits) }),
  };
}

const refusalCases = {
  'value-limit': 'valueLimit',
  'not-text': 'notText',
  'request-id-reused': 'requestIdReused',
  'no-space': 'noSpace',
  'not-here': 'notHere',
  'response-lost': 'responseLost',
} as const;

function resultToWire(result: WriteResult): ReplyMessage['result'] {
  switch (result.kind) {
    case 'put':
      return { $case: 'put', value: {} };
    case 'append':
      return { $case: 'append', value: {} };
    case 'put-hash':
      return { $case: 'putHash', value: { previousValue: result.previousValue } };
    case 'refused':
      return { $case: refusalCases[result.refusal], value: { detail: result.detail } };
    case 'stored': {
      const { outcome } = result;
      return typeof outcome === 'string'
        ? { $case: 'stored', value: { revision: 0, changes: 0, succeeded: [], refusal: outcome } }
        : { $case: 'stored', value: { ...outcome, succeeded: [...outcome.succeeded], refusal: '' } };
    }
  }
}

function resultFromWire(result: ReplyMessage['result']): WriteResult {
  switch (result?.$case) {
    case 'put':
      return { kind: 'put' };
    case 'append':
      return { kind: 'append' };
    case 'putHash':
      return { kind: 'put-hash', previousValue: result.value.previousValue };
    case 'valueLimit':
      return { kind: 'refused', refusal: 'value-limit', detail: result.value.detail };
    case 'notText':
      return { kind: 'refused', refusal: 'not-text', detail: result.value.detail };
    case 'requestIdReused':
      return { kind: 'refused', refusal: 'request-id-reused', detail: result.value.detail };
    case 'noSpace':
      return { kind: 'refused', refusal: 'no-space', detail: result.value.detail };
    case 'notHere':
      return { kind: 'refused', refusal: 'not-here', detail: result.value.detail };
    case 'responseLost':
      return { kind: 'refused', refusal: 'response-lost', detail: result.value.detail };
    case 'stored': {
      const { refusal, ...outcome } = result.value;
      if (refusal === '') return { kind: 'stored', outcome };
      if (isStoreRefusal(refusal)) return { kind: 'stored', outcome: refusal };
      throw new InvalidSnapshot(`the refusal "${refusal}" is unknown to this version`);
    }
    case undefined:
      throw new InvalidSnapshot('it has a reply of a kind unknown to this version');
  }
}

const replyToWire = ({ sequence, result, writeHash }: ReplyFragment): ReplyMessage => ({
  sequence,
  result: resultToWire(result),
  writeHash: writeHash && Buffer.from(hash64Bytes(writeHash)),
});

const replyFromWire = ({ sequence, result, writeHash }: ReplyMessage): ReplyFragment => ({
  sequence,
  result: resultFromWire(result),
  writeHash: writeHash && hash64From(writeHash),
});

const requestToWire = ({ id, reply, key, isImported, owner }: RequestFragment): RequestMessage => ({
  id,
  reply: replyToWire(reply),
  key: key === undefined ? undefined : Buffer.from(key, 'latin1'),
  isImported,
  owner,
});

function requestFromWire({ id, reply, key, isImported, owner }: RequestMessage): RequestFragment {
  if (reply === undefined) throw new InvalidSnapshot('it has a request without a reply');
  return { id, reply: replyFromWire(reply), key: key?.toString('latin1'), isImported, ...ownerField(owner) };
}

const sessionToWire = ({ id, replies, ...counters }: SessionFragment) => ({
  clientId: id,
  ...counters,
  replies: replies.map(replyToWire),
});

const versionToWire = ({ key, value, ...numbers }: VersionFragment): VersionMessage => ({
  ...numbers,
  key: Buffer.from(key.text, 'latin1'),
  value: Buffer.from(value.text, 'latin1'),
  lease: numbers.lease ?? '0',
});

const bytesFromWire = ({ buffer, byteOffset, length }: Uint8Array): HashedBytes =>
  hashBytes(Buffer.from(buffer, byteOffset, length).toString('latin1'));

const versionFromWire = ({ key, value, lease, ...numbers }: VersionMessage): VersionFragment => ({
  ...numbers,
  key: bytesFromWire(key),
  value: bytesFromWire(value),
  lease: lease === '0' ? undefined : lease,
});

function contentToWire(content: ChunkContent): ChunkMessage['kind'] {
  switch (content.kind) {
    case 'header':
      return { $case: 'opening', value: headerToWire(content.header) };
    case 'administration':
      return { $case: 'administration', value: Buffer.from(content.bytes) };
    case 'sessions':
      return { $case: 'sessions', value: { sessions: content.sessions.map(sessionToWire) } };
    case 'requests':
      return {
        $case: 'requests',
        value: { requests: content.requests.map(requestToWire) },
      };
    case 'kept-requests': {
      const blocks = content.blocks.map(({ first, records }) => ({ first, records: bufferOf(records) }));
      return { $case: 'keptRequests', value: { blocks, forgotten: [...content.forgotten] } };
    }
    case 'entries':
      return {
        $case: 'entries',
        value: { entries: content.entries.map(({ key, value }) => ({ key: key.text, value: value.text })) },
      };
    case 'borders':
      return { $case: 'borders', value: { revisions: [...content.revisions] } };
    case 'leases':
      return { $case: 'leases', value: { leases: [...content.leases] } };
    case 'newest':
    case 'superseded':
      return { $case: content.kind, value: { versions: content.versions.map(versionToWire) } };
    case 'key-start':
      return { $case: 'keyStart', value: Buffer.from(content.text, 'latin1') };
    case 'footer':
      return { $case: 'closing', value: { digest: Buffer.from(content.checksum) } };
  }
}

function contentFromWire(kind: ChunkMessage['kind']): ChunkContent {
  switch (kind?.$case) {
    case 'opening':
      return { kind: 'header', header: headerFromWire(kind.value) };
    case 'sessions':
      return {
        kind: 'sessions',
        sessions: kind.value.sessions.map((session) => ({
          id: clientId(session.clientId),
          acknowledgedThrough: session.acknowledgedThrough,
          usedAt: session.usedAt,
          ...ownerField(session.owner),
          replies: session.replies.map(replyFromWire),
        })),
      };
    case 'requests':
      return { kind: 'requests', requests: kind.value.requests.map(requestFromWire) };
    case 'keptRequests':
      return { kind: 'kept-requests', ...kind.value };
    case 'entries':
      return {
        kind: 'entries',
        entries: kind.value.entries.map(({ key, value }) => ({ key: hashText(key), value: hashText(value) })),
      };
    case 'borders':
      return { kind: 'borders', revisions: kind.value.revisions };
    case 'leases':
      return { kind: 'leases', leases: kind.value.leases };
    case 'newest':
    case 'superseded':
      return { kind: kind.$case, versions: kind.value.versions.map(versionFromWire) };
    case 'administration':
      return { kind: 'administration', bytes: kind.value };
    case 'keyStart':
      return { kind: 'key-start', text: kind.value.toString('latin1') };
    case 'closing':
      return { kind: 'footer', checksum: kind.value.digest };
    case undefined:
      throw new InvalidSnapshot('it has a chunk of a kind unknown to this version');
  }
}

export const encodeChunk = (content: ChunkContent): Uint8Array =>
  content.kind === 'newest' || content.kind === 'superseded'
    ? encodeVersions(content)
    : encodeGenerically(content);

export const encodeGenerically = (content: ChunkContent): Uint8Array =>
  ChunkMessage.encode({ kind: contentToWire(content) }).finish();

/** @throws Error if the bytes are not a chunk */
export const decodeChunk = (bytes: Uint8Array): ChunkContent =>
  decodeVersions(bytes) ?? decodeGenerically(bytes);

/** @throws Error if the bytes are not a chunk */
export function decodeGenerically(bytes: Uint8Array): ChunkContent {
  const strictUtf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  const reader = new BinaryReader(bytes, (text) => strictUtf8.decode(text));
  const { kind } = ChunkMessage.decode(reader);
  if (reader.pos < reader.len) throw new InvalidSnapshot('bytes follow the end of a chunk');
  return contentFromWire(kind);
}
