import { hashLease, type Lease, type LeasesView } from '../../mvcc/leases.js';
import type { StoreView } from '../../mvcc/store.js';
import { isTombstone, noBytes, valueOf, type HashedBytes, type Version } from '../../mvcc/version.js';
import type { Slot } from '../../replicated-log/ids.js';
import { foundedBy, type Membership } from '../../replicated-log/membership.js';
import type { StateSnapshot } from '../../replicated-log/state-machine.js';
import { digestOf } from '../digest.js';
import { hash64Bytes, Hasher, HashSum } from '../../runtime/hash.js';
import { hashText, sliceEnd } from '../hashed-text.js';
import { requestIdLimitBytes, type SessionParameters } from '../limits.js';
import { SessionEntry, type RecordedReply } from '../session-entry.js';
import type { RestoredSession, SessionsView } from '../sessions.js';
import { RecentRequests, type RecordedRequest, type RequestsView } from '../recent-requests.js';
import { entryHash, type EntriesView } from '../store.js';
import {
  formatVersionOf,
  chunkLimitBytes,
  type EntryFragment,
  type SnapshotHeader,
  type ChunkContent,
  type ReplyFragment,
  type RequestFragment,
  type SessionFragment,
  type StoreHeader,
  type VersionFragment,
  type VersionsContent,
} from './format.js';
import { SnapshotReader, type SnapshotSink } from './reader.js';
import { decodeChunk, encodeChunk } from './wire.js';

/** An immutable view of the whole state. */
export interface StateView {
  readonly through: Slot | undefined;
  readonly stateVersion: number;
  readonly membership: Membership;
  readonly sessionParameters: SessionParameters;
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
const requestOverheadBytes = 8 + requestIdLimitBytes;
/** Limit of the fragments in a chunk, which has a few bytes of its own. */
const contentLimitBytes = chunkLimitBytes - 16;
/** Bounds the time to encode or decode a chunk of small fragments. */
const fragmentsLimit = 1024;

interface Sized<Item> {
  readonly item: Item;
  readonly bytes: number;
}

/** Groups items into chunks, in order and as few as possible. */
function* pack<Item>(items: Iterable<Sized<Item>>): Generator<Item[]> {
  let chunk: Item[] = [];
  let chunkBytes = 0;
  for (const { item, bytes } of items) {
    if (chunk.length === fragmentsLimit || (chunk.length > 0 && chunkBytes + bytes > contentLimitBytes)) {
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

const versionFragmentOf = (version: Version, value: HashedBytes): VersionFragment => ({
  key: { text: version.key, first: noBytes.first, second: noBytes.second },
  value,
  modRevision: version.modRevision,
  index: version.index,
  version: version.version,
  age: isTombstone(version) ? 0 : version.modRevision - version.createRevision,
  lease: version.lease,
});

function* versionFragments(versions: Iterable<Version>): Generator<Sized<VersionFragment>> {
  for (const version of versions) {
    const overhead = versionOverheadBytes + version.key.length;
    const { length } = version.value;
    const limitBytes = contentLimitBytes - overhead;
    if (length <= limitBytes) {
      yield { item: versionFragmentOf(version, valueOf(version)), bytes: overhead + length };
      continue;
    }
    for (let start = 0; start < length; start += limitBytes) {
      const text = version.value.slice(start, start + limitBytes);
      yield { item: versionFragmentOf(version, { ...noBytes, text }), bytes: overhead + text.length };
    }
  }
}

function* replyFragments({
  sequence,
  result,
  text,
  writeHash,
}: RecordedReply): Generator<Sized<ReplyFragment>> {
  const limitBytes = contentLimitBytes - sessionOverheadBytes - requestOverheadBytes - replyOverheadBytes;
  if (result.kind !== 'put-hash' || text.bytes <= limitBytes) {
    yield { item: { sequence, result, writeHash }, bytes: replyOverheadBytes + text.bytes };
    return;
  }
  for (const { item: previousValue, bytes } of slices(result.previousValue, limitBytes)) {
    yield {
      item: { sequence, result: { kind: 'put-hash', previousValue }, writeHash },
      bytes: replyOverheadBytes + bytes,
    };
  }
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

function* contentChunks({ sessions, requests, store }: StateView): Generator<ChunkContent> {
  for (const fragments of pack(sessionFragments(sessions))) yield { kind: 'sessions', sessions: fragments };
  for (const fragments of pack(requestFragments(requests))) yield { kind: 'requests', requests: fragments };
  if ('entries' in store) {
    for (const fragments of pack(entryFragments(store))) yield { kind: 'entries', entries: fragments };
    return;
  }
  for (const leases of pack(sizedLeases(store.leases))) yield { kind: 'leases', leases };
  for (const kind of ['newest', 'superseded'] as const)
    for (const versions of pack(versionFragments(store[kind]()))) yield { kind, versions };
}

function* sizedLeases(leases: LeasesView): Generator<Sized<Lease>> {
  for (const item of leases.entries()) yield { item, bytes: leaseBytes };
}

const revisionsOf = (store: StoreView): StoreHeader => ({
  revision: store.revision,
  compactRevision: store.compactRevision,
  historyRevision: store.historyRevision,
  limits: store.limits,
  lastRenewal: store.leases.lastRenewal,
});

const headerOf = (view: StateView): SnapshotHeader => ({
  formatVersion: formatVersionOf(view.stateVersion),
  stateVersion: view.stateVersion,
  through: view.through,
  membership: view.membership,
  sessionParameters: view.sessionParameters,
  firstClientId: view.sessions.firstClientId,
  nextClientId: view.sessions.nextClientId,
  sessionUses: view.sessions.uses,
  sessionCount: view.sessions.size,
  ...('entries' in view.store
    ? { entryCount: view.store.size, revisions: undefined }
    : { entryCount: view.store.versionCount, revisions: revisionsOf(view.store) }),
});

/** Recomputes the digest from the content of a snapshot, without the incrementally updated sums. */
class DigestRecomputation implements SnapshotSink {
  readonly #entries = new HashSum();
  readonly #sessions = new HashSum();
  readonly #requests = new RecentRequests();
  readonly #leases = new HashSum();
  #leaseCount = 0;
  #entryCount = 0;
  #sessionCount = 0;
  #header: SnapshotHeader | undefined;

  header(header: SnapshotHeader): void {
    this.#header = header;
  }

  session({ id, acknowledgedThrough, usedAt, replies }: RestoredSession): void {
    this.#sessionCount += 1;
    this.#sessions.add(new SessionEntry(id, acknowledgedThrough, usedAt, 0, replies).hash());
  }

  request(request: RecordedRequest): void {
    this.#requests.add(request);
  }

  entry(entry: EntryFragment): void {
    this.#entryCount += 1;
    this.#entries.add(entryHash(entry));
  }

  lease(lease: Lease): void {
    this.#leaseCount += 1;
    this.#leases.add(hashLease(lease));
  }

  version(_: VersionsContent['kind'], version: Version): void {
    this.#entryCount += 1;
    this.#entries.add(version);
  }

  digest(): Uint8Array {
    const revisions = this.#header?.revisions;
    const leases = { size: this.#leaseCount, sum: this.#leases, lastRenewal: revisions?.lastRenewal ?? 0 };
    return digestOf({
      store:
        revisions === undefined
          ? { size: this.#entryCount, sum: this.#entries }
          : { ...revisions, versionCount: this.#entryCount, sum: this.#entries, leases },
      sessions: {
        size: this.#sessionCount,
        sum: this.#sessions,
        firstClientId: this.#header?.firstClientId ?? 0,
        nextClientId: this.#header?.nextClientId ?? 0,
        uses: this.#header?.sessionUses ?? 0,
      },
      requests: this.#requests,
      stateVersion: this.#header?.stateVersion ?? 0,
      membership: this.#header?.membership ?? foundedBy([]),
    });
  }
}

/**
 * Content of the footer: the digest of the state, and a hash of all preceding chunks. The hash also covers the last
 * slot, which is not part of the digest.
 */
export const snapshotChecksum = (digest: Uint8Array, chunks: Hasher): Uint8Array =>
  Buffer.concat([digest, hash64Bytes(new Hasher(chunks).finish())]);

/** Encodes the state. Yields the footer only if the digest recomputed from the encoded chunks is right (R13). */
function* encodeState(view: StateView, digest: Uint8Array): Generator<Uint8Array> {
  const recomputation = new DigestRecomputation();
  const reader = new SnapshotReader(recomputation);
  const hash = new Hasher();
  const encode = (content: ChunkContent): Uint8Array => {
    const chunk = encodeChunk(content);
    reader.take(decodeChunk(chunk));
    hash.bytes(chunk);
    return chunk;
  };
  yield encode({ kind: 'header', header: headerOf(view) });
  for (const content of contentChunks(view)) yield encode(content);
  const footer = encode({ kind: 'footer', checksum: snapshotChecksum(digest, hash) });
  const recomputed = recomputation.digest();
  if (Buffer.compare(recomputed, digest) !== 0) {
    throw new Error(
      `the digest of the encoded state is ${toHex(recomputed)}; the one updated while applying is ${toHex(digest)}. ` +
        'The state in memory is damaged: rebuild this replica',
    );
  }
  yield footer;
}

export const toHex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

export function createSnapshot(view: StateView): StateSnapshot {
  const digest = digestOf(view);
  return { through: view.through, digest, chunks: () => encodeState(view, digest) };
}
