import { hashLease, type Lease } from '../mvcc/leases.js';
import type { StoreView } from '../mvcc/store.js';
import type { Version } from '../mvcc/version.js';
import type { Slot } from '../../replicated-log/ids.js';
import { foundedBy, type Membership } from '../../replicated-log/membership.js';
import type { StateSnapshot } from '../../replicated-log/state-machine.js';
import { digestOf } from '../digest.js';
import { hash64Bytes, Hasher, HashSum } from '../../runtime/hash.js';
import type { SessionParameters } from '../limits.js';
import { SessionEntry } from '../session-entry.js';
import type { RestoredSession } from '../sessions.js';
import { RecentRequests, type RecordedRequest } from '../recent-requests.js';
import { entryHash } from '../legacy/store.js';
import { contentChunks, type StateContent } from './chunks.js';
import {
  formatVersionOf,
  type EntryFragment,
  type SnapshotHeader,
  type ChunkContent,
  type StoreHeader,
  type VersionsContent,
} from './format.js';
import { SnapshotReader, type SnapshotSink } from './reader.js';
import { decodeChunk, encodeChunk } from './wire.js';

/** An immutable view of the whole state. */
export interface StateView extends StateContent {
  readonly through: Slot | undefined;
  readonly stateVersion: number;
  readonly membership: Membership;
  readonly sessionParameters: SessionParameters;
  /** Default 1,024. */
  readonly chunkLimitFragments?: number | undefined;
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
  for (const content of contentChunks(view, view.chunkLimitFragments)) yield encode(content);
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
