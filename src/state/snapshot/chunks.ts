import type { Lease, LeasesView } from '../mvcc/leases.js';
import type { StoreView } from '../mvcc/store.js';
import { isTombstone, noBytes, valueOf, type HashedBytes, type Version } from '../mvcc/version.js';
import { hashText, sliceEnd } from '../hashed-text.js';
import { requestIdLimitBytes } from '../limits.js';
import type { WriteResult } from '../operation.js';
import type { RequestsView } from '../recent-requests.js';
import type { RecordedReply } from '../session-entry.js';
import type { SessionsView } from '../sessions.js';
import type { EntriesView } from '../legacy/store.js';
import {
  chunkLimitBytes,
  type ChunkContent,
  type EntryFragment,
  type ReplyFragment,
  type RequestFragment,
  type SessionFragment,
  type VersionFragment,
  type VersionsContent,
} from './format.js';

/** The parts of a state that can exceed a chunk. */
export interface StateContent {
  /** `StoreView` from state version 4 on. */
  readonly store: EntriesView | StoreView;
  readonly sessions: SessionsView;
  readonly requests: RequestsView;
}

/** Upper bounds of the encoded size of a fragment without its texts. */
const entryOverheadBytes = 16;
const versionOverheadBytes = 64;
const leaseBytes = 32;
const sessionOverheadBytes = 40;
const replyOverheadBytes = 32;
const outcomeOverheadBytes = 32;
const requestOverheadBytes = 8 + requestIdLimitBytes;
/** Limit of the fragments in a chunk, which has a few bytes of its own. */
const contentLimitBytes = chunkLimitBytes - 16;
/** Limit of the key and the value in one fragment. */
const versionLimitBytes = contentLimitBytes - versionOverheadBytes;
/** Each fragment of a value repeats its key. */
const keyRepetitionsLimit = 16;
/** Bounds the time to encode or decode a chunk of small fragments. */
const fragmentsLimit = 1024;

interface Sized<Item> {
  readonly item: Item;
  readonly bytes: number;
}

/** Groups items into chunks, in order and as few as possible. */
function* pack<Item>(items: Iterable<Sized<Item>>, limit: number): Generator<Item[]> {
  let chunk: Item[] = [];
  let chunkBytes = 0;
  for (const { item, bytes } of items) {
    if (chunk.length === limit || (chunk.length > 0 && chunkBytes + bytes > contentLimitBytes)) {
      yield chunk;
      chunk = [];
      chunkBytes = 0;
    }
    chunk.push(item);
    chunkBytes += bytes;
  }
  if (chunk.length > 0) yield chunk;
}

function* slices(text: string, limitBytes: number): Generator<Sized<string>> {
  for (let start = 0; start < text.length;) {
    const end = sliceEnd(text, start, limitBytes);
    const item = text.slice(start, end);
    yield { item, bytes: Buffer.byteLength(item, 'utf8') };
    start = end;
  }
}

function* entryFragments(entries: EntriesView): Generator<Sized<EntryFragment>> {
  for (const [name, value] of entries.entries()) {
    const key = hashText(name);
    const overhead = entryOverheadBytes + key.bytes;
    if (overhead + value.bytes <= contentLimitBytes) {
      yield { item: { key, value }, bytes: overhead + value.bytes };
      continue;
    }
    for (const slice of slices(value.text, contentLimitBytes - overhead)) {
      yield { item: { key, value: hashText(slice.item) }, bytes: overhead + slice.bytes };
    }
  }
}

const versionFragmentOf = (version: Version, key: string, value: HashedBytes): VersionFragment => ({
  key: { text: key, first: noBytes.first, second: noBytes.second },
  value,
  modRevision: version.modRevision,
  index: version.index,
  version: version.version,
  age: isTombstone(version) ? 0 : version.modRevision - version.createRevision,
  lease: version.lease,
});

/** A string is the start of the next key, and fills a chunk. */
function* versionFragments(versions: Iterable<Version>): Generator<Sized<VersionFragment | string>> {
  for (const version of versions) {
    const { length } = version.value;
    let { key } = version;
    // Older versions cannot read the start of a key, so it is used only if repeating the key leaves too little space.
    while (length > keyRepetitionsLimit * (versionLimitBytes - key.length)) {
      const end = Math.min(contentLimitBytes, key.length - 1);
      yield { item: key.slice(0, end), bytes: contentLimitBytes };
      key = key.slice(end);
    }
    const overhead = versionOverheadBytes + key.length;
    const limitBytes = versionLimitBytes - key.length;
    if (length <= limitBytes) {
      yield { item: versionFragmentOf(version, key, valueOf(version)), bytes: overhead + length };
      continue;
    }
    for (let start = 0; start < length; start += limitBytes) {
      const text = version.value.slice(start, start + limitBytes);
      yield { item: versionFragmentOf(version, key, { ...noBytes, text }), bytes: overhead + text.length };
    }
  }
}

const versionChunk = (
  kind: VersionsContent['kind'],
  items: readonly (VersionFragment | string)[],
): ChunkContent =>
  typeof items[0] === 'string'
    ? { kind: 'key-start', text: items[0] }
    : { kind, versions: items.filter((item) => typeof item !== 'string') };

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

function* replyFragments(reply: RecordedReply): Generator<Sized<ReplyFragment>> {
  const { sequence, writeHash } = reply;
  const limitBytes = contentLimitBytes - sessionOverheadBytes - requestOverheadBytes - replyOverheadBytes;
  for (const { item: result, bytes } of resultParts(reply, limitBytes))
    yield { item: { sequence, result, writeHash }, bytes: replyOverheadBytes + bytes };
}

function* sessionFragments(sessions: SessionsView): Generator<Sized<SessionFragment>> {
  for (const entry of sessions.entries()) {
    const { id, acknowledgedThrough, usedAt } = entry;
    let replies: ReplyFragment[] = [];
    let fragmentBytes = sessionOverheadBytes;
    for (const reply of entry.replies()) {
      for (const { item, bytes } of replyFragments(reply)) {
        if (fragmentBytes + bytes > contentLimitBytes) {
          yield { item: { id, acknowledgedThrough, usedAt, replies }, bytes: fragmentBytes };
          replies = [];
          fragmentBytes = sessionOverheadBytes;
        }
        replies.push(item);
        fragmentBytes += bytes;
      }
    }
    yield { item: { id, acknowledgedThrough, usedAt, replies }, bytes: fragmentBytes };
  }
}

function* requestFragments({ requests }: RequestsView): Generator<Sized<RequestFragment>> {
  for (const { id, reply } of requests)
    for (const { item, bytes } of replyFragments(reply))
      yield { item: { id, reply: item }, bytes: bytes + requestOverheadBytes };
}

/** Divides everything between header and footer into chunks. */
export function* contentChunks(
  { sessions, requests, store }: StateContent,
  limit = fragmentsLimit,
): Generator<ChunkContent> {
  for (const items of pack(sessionFragments(sessions), limit)) yield { kind: 'sessions', sessions: items };
  for (const items of pack(requestFragments(requests), limit)) yield { kind: 'requests', requests: items };
  if ('entries' in store) {
    for (const entries of pack(entryFragments(store), limit)) yield { kind: 'entries', entries };
    return;
  }
  for (const leases of pack(sizedLeases(store.leases), limit)) yield { kind: 'leases', leases };
  for (const kind of ['newest', 'superseded'] as const)
    for (const items of pack(versionFragments(store[kind]()), limit)) yield versionChunk(kind, items);
}

function* sizedLeases(leases: LeasesView): Generator<Sized<Lease>> {
  for (const item of leases.entries()) yield { item, bytes: leaseBytes };
}
