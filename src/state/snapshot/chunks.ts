import type { Steps } from '../../runtime/time-slices.js';
import type { Administration } from '../administration.js';
import { encodeAdministration } from '../codec/administration-wire.js';
import { requestIdLimitBytes } from '../limits.js';
import type { WriteResult } from '../operation.js';
import { noOwner, ownerField } from '../auth/owner.js';
import type { RequestsView, RequestFragment } from '../sessions/recent-requests.js';
import type { RecordedReply, ReplyFragment } from '../sessions/session-entry.js';
import type { SessionsView } from '../sessions/sessions.js';
import type { StateVersion } from '../versions.js';
import type { ChunkContent, SessionFragment, StoreSnapshot } from '../chunks/format.js';
import { contentLimitBytes, pack, slices, type Sized } from '../chunks/packing.js';

/** The parts of a state that can exceed a chunk. */
export interface StateContent {
  readonly version: StateVersion;
  readonly administration: Administration;
  readonly store: StoreSnapshot;
  readonly sessions: SessionsView;
  readonly requests: RequestsView;
}

/** Upper bounds of the encoded size of a fragment without its texts. */
const sessionOverheadBytes = 40;
const replyOverheadBytes = 32;
const outcomeOverheadBytes = 32;
const keyOverheadBytes = 8;
const ownerOverheadBytes = 9;
const blockOverheadBytes = 24;
const requestOverheadBytes = 8 + requestIdLimitBytes;
/** Bounds the time to encode or decode a chunk of small fragments. */
const fragmentsLimit = 1024;

/** Divides a result whose text has more than `limitBytes`. */
function* resultParts({ result, text }: RecordedReply, limitBytes: number): Generator<Sized<WriteResult>> {
  if (text.bytes > limitBytes && result.kind === 'put-hash') {
    for (const { item: previousValue, bytes } of slices(result.previousValue, limitBytes))
      yield { item: { kind: 'put-hash', previousValue }, bytes };
  } else if (text.bytes > limitBytes && result.kind === 'stored' && typeof result.outcome !== 'string') {
    const { outcome } = result;
    const count = limitBytes - outcomeOverheadBytes;
    for (let start = 0; start < outcome.succeeded.length; start += count) {
      const succeeded = outcome.succeeded.slice(start, start + count);
      yield {
        item: { kind: 'stored', outcome: { ...outcome, succeeded } },
        bytes: outcomeOverheadBytes + succeeded.length,
      };
    }
  } else {
    yield { item: result, bytes: text.bytes };
  }
}

function* replyFragments(reply: RecordedReply, keyBytes = 0): Generator<Sized<ReplyFragment>> {
  const { sequence, writeHash } = reply;
  const limitBytes =
    contentLimitBytes - sessionOverheadBytes - requestOverheadBytes - replyOverheadBytes - keyBytes;
  for (const { item: result, bytes } of resultParts(reply, limitBytes))
    yield { item: { sequence, result, writeHash }, bytes: replyOverheadBytes + keyBytes + bytes };
}

const ownerBytes = (owner = noOwner): number => (owner === noOwner ? 0 : ownerOverheadBytes);

function* sessionFragments(sessions: SessionsView): Generator<Sized<SessionFragment>> {
  for (const entry of sessions.entries()) {
    const { id, acknowledgedThrough, usedAt, owner } = entry;
    const head = { id, acknowledgedThrough, usedAt, ...ownerField(owner) };
    const headBytes = sessionOverheadBytes + ownerBytes(owner);
    let replies: ReplyFragment[] = [];
    let fragmentBytes = headBytes;
    for (const reply of entry.replies()) {
      for (const { item, bytes } of replyFragments(reply)) {
        if (fragmentBytes + bytes > contentLimitBytes) {
          yield { item: { ...head, replies }, bytes: fragmentBytes };
          replies = [];
          fragmentBytes = headBytes;
        }
        replies.push(item);
        fragmentBytes += bytes;
      }
    }
    yield { item: { ...head, replies }, bytes: fragmentBytes };
  }
}

function* requestFragments({ requests }: RequestsView): Generator<Sized<RequestFragment>> {
  for (const { id, reply, key, isImported, owner } of requests)
    for (const { item, bytes } of replyFragments(
      reply,
      key === undefined ? 0 : keyOverheadBytes + key.length,
    ))
      yield {
        item: { id, reply: item, key, isImported, ...ownerField(owner) },
        bytes: bytes + requestOverheadBytes + ownerBytes(owner),
      };
}

/** Divides everything between header and footer into chunks. */
export function* contentChunks(
  { version, administration, sessions, requests, store }: StateContent,
  limit = fragmentsLimit,
): Steps<ChunkContent> {
  const bytes = encodeAdministration(administration);
  for (let start = 0; start < bytes.length; start += contentLimitBytes)
    yield { kind: 'administration', bytes: bytes.subarray(start, start + contentLimitBytes) };
  for (const items of pack(sessionFragments(sessions), limit)) yield { kind: 'sessions', sessions: items };
  for (const items of pack(requestFragments(requests), limit)) yield { kind: 'requests', requests: items };
  const { blocks, forgotten } = requests.kept;
  if (forgotten.length > 0) yield { kind: 'kept-requests', blocks: [], forgotten };
  const sized = blocks.map((item) => ({ item, bytes: blockOverheadBytes + item.records.length }));
  for (const items of pack(sized, limit)) yield { kind: 'kept-requests', blocks: items, forgotten: [] };
  const borders = version.erasesMovedKeys && administration.sharding ? (store.versions?.borders() ?? []) : [];
  for (let start = 0; start < borders.length; start += limit)
    yield { kind: 'borders', revisions: borders.slice(start, start + limit) };
  yield* store.chunks(limit);
}
