import { hashLease, type Lease } from '../mvcc/leases.js';
import type { StoreCounters, StoreView } from '../mvcc/store.js';
import type { Version } from '../mvcc/version.js';
import type { Slot } from '../../replicated-log/ids.js';
import type { Membership } from '../../replicated-log/membership.js';
import type { StateSnapshot } from '../../replicated-log/state-machine.js';
import type { Administration } from '../administration.js';
import { digestOf } from '../digest/digest.js';
import { hash64Bytes, Hasher, HashSum, sameHash } from '../../runtime/hash.js';
import { resultsOf, type Steps } from '../../runtime/time-slices.js';
import type { SessionParameters } from '../limits.js';
import type { ClusterLimits } from '../quotas/quota.js';
import { SessionEntry } from '../sessions/session-entry.js';
import type { RestoredSession } from '../sessions/sessions.js';
import { addHashes, type KeptView } from '../sessions/kept-requests.js';
import { RecentRequests, type RecordedRequest } from '../sessions/recent-requests.js';
import { countersOfEntries, entryHash } from '../upgrade/entries.js';
import { stateVersionOf } from '../versions.js';
import { contentChunks, type StateContent } from './chunks.js';
import {
  type EntryFragment,
  type SnapshotHeader,
  type ChunkContent,
  type StoreHeader,
  type VersionsContent,
} from '../chunks/format.js';
import { SnapshotReader, type SnapshotSink } from './reader.js';
import { storeChunks, versionChunks } from '../chunks/store-chunks.js';
import { decodeChunk, encodeChunk } from './wire.js';

/** An immutable view of the whole state. */
export interface StateView extends StateContent {
  readonly through: Slot | undefined;
  readonly membership: Membership;
  readonly limits: ClusterLimits | undefined;
  readonly sessionParameters: SessionParameters;
  readonly clusterId?: string | undefined;
  /** Default 1,024. */
  readonly chunkLimitFragments?: number | undefined;
}

const revisionsOf = (store: StoreCounters): StoreHeader => ({
  revision: store.revision,
  compactRevision: store.compactRevision,
  historyRevision: store.historyRevision,
  limits: store.limits,
  lastRenewal: store.leases.lastRenewal,
});

const headerOf = (view: StateView): SnapshotHeader => ({
  formatVersion: view.version.snapshotFormat,
  stateVersion: view.version.number,
  through: view.through,
  membership: view.membership,
  limits: view.limits,
  sessionParameters: view.sessionParameters,
  firstClientId: view.sessions.firstClientId,
  nextClientId: view.sessions.nextClientId,
  sessionUses: view.sessions.uses,
  sessionCount: view.sessions.size,
  entryCount: view.store.counters.versionCount,
  clusterId: view.version.hasOrigins ? view.clusterId : undefined,
  revisions: view.version.hasVersionedStore ? revisionsOf(view.store.counters) : undefined,
});

/** Recomputes the digest from the content of a snapshot, without the incrementally updated sums. */
class DigestRecomputation implements SnapshotSink {
  readonly #entries = new HashSum();
  readonly #sessions = new HashSum();
  readonly #requests = new RecentRequests();
  readonly #keptRequests = new HashSum();
  readonly #leases = new HashSum();
  #leaseCount = 0;
  #entryCount = 0;
  #sessionCount = 0;
  #header: SnapshotHeader;

  /** @param header is replaced by the one that is read from the first chunk */
  constructor(header: SnapshotHeader) {
    this.#header = header;
  }

  header(header: SnapshotHeader): void {
    this.#header = header;
  }

  session({ id, acknowledgedThrough, usedAt, replies, owner }: RestoredSession): void {
    this.#sessionCount += 1;
    this.#sessions.add(new SessionEntry(id, acknowledgedThrough, usedAt, 0, replies, owner).hash());
  }

  request(request: RecordedRequest): void {
    this.#requests.add(request);
  }

  keptRequests(part: KeptView): void {
    addHashes(this.#keptRequests, part);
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

  digest(administration: Administration): Uint8Array {
    const { revisions, firstClientId, nextClientId, sessionUses, stateVersion, membership } = this.#header;
    const leases = { size: this.#leaseCount, sum: this.#leases, lastRenewal: revisions?.lastRenewal ?? 0 };
    const sum = new HashSum();
    for (const part of [this.#requests.sum, this.#keptRequests]) sum.add(part);
    return digestOf({
      store:
        revisions === undefined
          ? countersOfEntries(this.#entryCount, this.#entries)
          : { ...revisions, versionCount: this.#entryCount, sum: this.#entries, leases },
      sessions: {
        size: this.#sessionCount,
        sum: this.#sessions,
        firstClientId,
        nextClientId,
        uses: sessionUses,
      },
      requests: { size: this.#requests.size, sum },
      version: stateVersionOf(stateVersion),
      membership,
      limits: this.#header.limits,
      administration,
    });
  }
}

/**
 * Content of the footer: the digest of the state, and a hash of all preceding chunks. The hash also covers the last
 * slot, which is not part of the digest.
 */
export const snapshotChecksum = (digest: Uint8Array, chunks: Hasher): Uint8Array =>
  Buffer.concat([digest, hash64Bytes(new Hasher(chunks).finish())]);

/** Encodes chunks, and reads each one back. */
class CheckedEncoder {
  readonly #recomputation: DigestRecomputation;
  readonly #reader: SnapshotReader;
  readonly #hash = new Hasher();

  constructor(header: SnapshotHeader) {
    this.#recomputation = new DigestRecomputation(header);
    this.#reader = new SnapshotReader(this.#recomputation);
  }

  encode(content: ChunkContent): Uint8Array {
    const chunk = encodeChunk(content);
    this.#reader.take(decodeChunk(chunk));
    this.#hash.bytes(chunk);
    return chunk;
  }

  footer(digest: Uint8Array): Uint8Array {
    return this.encode({ kind: 'footer', checksum: snapshotChecksum(digest, this.#hash) });
  }

  /** Valid after the footer. */
  get digest(): Uint8Array {
    return this.#recomputation.digest(this.#reader.administration());
  }
}

/** Encodes a state without versions, and adds keys that arrive in order and precede its history. */
export async function* encodeWithKeys(
  view: StateView,
  entryCount: number,
  pages: AsyncIterable<readonly Version[]>,
): AsyncGenerator<Uint8Array> {
  const header = { ...headerOf(view), entryCount };
  const [encoder, sum] = [new CheckedEncoder(header), new HashSum()];
  yield encoder.encode({ kind: 'header', header });
  for (const content of resultsOf(contentChunks(view))) yield encoder.encode(content);
  for await (const versions of pages) {
    for (const version of versions) sum.add(version);
    for (const content of resultsOf(versionChunks('newest', versions, versions.length)))
      yield encoder.encode(content);
  }
  const { counters } = view.store;
  yield encoder.footer(
    digestOf({
      ...view,
      store: { ...revisionsOf(counters), leases: counters.leases, versionCount: entryCount, sum },
    }),
  );
}

/** Encodes the state. Yields the footer only if the digest recomputed from the encoded chunks is right (R13). */
function* encodeState(view: StateView, digest: Uint8Array): Steps<Uint8Array> {
  const header = headerOf(view);
  const encoder = new CheckedEncoder(header);
  yield encoder.encode({ kind: 'header', header });
  for (const content of contentChunks(view, view.chunkLimitFragments))
    yield content && encoder.encode(content);
  const footer = encoder.footer(digest);
  const recomputed = encoder.digest;
  if (Buffer.compare(recomputed, digest) !== 0) {
    throw new Error(
      `the digest of the encoded state is ${toHex(recomputed)}, but the running digest is ${toHex(digest)}. ` +
        'The state in memory is damaged: rebuild this replica',
    );
  }
  yield footer;
}

/**
 * As `encodeState`, for a state file and a receiver that recomputes the digest. Each row is verified when it is read, so only the sum of
 * their hashes is checked, which shows whether one is missing.
 */
function* encodeStored(view: StateView, versions: StoreView, digest: Uint8Array): Steps<Uint8Array> {
  const [hash, sum] = [new Hasher(), new HashSum()];
  function* steps(kind: VersionsContent['kind']): Steps<Version> {
    for (const version of versions.steps(kind)) {
      if (version !== undefined) sum.add(version);
      yield version;
    }
  }
  const store = { ...view.store, chunks: (limit: number) => storeChunks({ ...versions, steps }, limit) };
  const encode = (content: ChunkContent): Uint8Array => {
    const chunk = encodeChunk(content);
    hash.bytes(chunk);
    return chunk;
  };
  yield encode({ kind: 'header', header: headerOf(view) });
  for (const content of contentChunks({ ...view, store }, view.chunkLimitFragments))
    yield content && encode(content);
  if (!sameHash(sum, versions.sum))
    throw versions.reader.table?.damaged('its records do not match the digest') ?? new Error('no state file');
  yield encodeChunk({ kind: 'footer', checksum: snapshotChecksum(digest, hash) });
}

export const toHex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** A snapshot whose content can also be written in another format. */
export interface ViewSnapshot extends StateSnapshot {
  readonly view: StateView;
}

export function createSnapshot(view: StateView): ViewSnapshot {
  const digest = digestOf({ ...view, store: view.store.counters });
  const { versions } = view.store;
  const isOnDisk = versions?.reader.table !== undefined;
  const steps = (): Steps<Uint8Array> =>
    isOnDisk
      ? versions.reader.runningRead().sending(encodeStored(view, versions, digest))
      : encodeState(view, digest);
  const hold = (): void => void view.store.versions?.reader.hold();
  const takeLoad = (): Promise<void> | undefined => view.store.versions?.ahead.takeLoad();
  return {
    view,
    through: view.through,
    digest,
    isOnDisk,
    steps,
    hold,
    takeLoad,
    chunks: () => resultsOf(encodeState(view, digest)),
  };
}
