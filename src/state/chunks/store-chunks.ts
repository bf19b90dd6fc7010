import type { Steps } from '../../runtime/time-slices.js';
import type { Lease, LeasesView } from '../mvcc/leases.js';
import type { StoreView } from '../mvcc/store.js';
import { isTombstone, noBytes, type HashedBytes, type Version } from '../mvcc/version.js';
import type { ChunkContent, VersionFragment, VersionsContent } from './format.js';
import { contentLimitBytes, pack, type Sized } from './packing.js';

/** Upper bounds of the encoded size of a fragment without its texts. */
const versionOverheadBytes = 64;
const leaseBytes = 32;
const spanOverheadBytes = 12;
const originOverheadBytes = 16;
/** Each fragment of a value repeats its key. */
const keyRepetitionsLimit = 16;

const versionFragmentOf = (version: Version, key: string, value: HashedBytes): VersionFragment => ({
  key: { text: key, first: noBytes.first, second: noBytes.second },
  value,
  modRevision: version.modRevision,
  index: version.index,
  version: version.version,
  age: isTombstone(version) ? 0 : version.modRevision - version.createRevision,
  lease: version.lease,
  origin: version.origin,
});

/** A string is the start of the next key, and fills a chunk. */
function* versionFragments(versions: Steps<Version>): Steps<Sized<VersionFragment | string>> {
  for (const version of versions) {
    if (version === undefined) {
      yield undefined;
      continue;
    }
    const value = { ...noBytes, text: version.value };
    const { length } = value.text;
    let { key } = version;
    const fixedBytes = versionOverheadBytes + (version.origin ? originOverheadBytes : 0);
    const versionLimitBytes = contentLimitBytes - fixedBytes;
    // Older versions cannot read the start of a key, so it is used only if repeating the key leaves too little space.
    while (
      key.length > versionLimitBytes / 2 &&
      length > keyRepetitionsLimit * (versionLimitBytes - key.length)
    ) {
      const end = Math.min(contentLimitBytes, key.length - 1);
      yield { item: key.slice(0, end), bytes: contentLimitBytes };
      key = key.slice(end);
    }
    const overhead = fixedBytes + key.length;
    const limitBytes = versionLimitBytes - key.length;
    if (length <= limitBytes) {
      yield { item: versionFragmentOf(version, key, value), bytes: overhead + length };
      continue;
    }
    for (let start = 0; start < length; start += limitBytes) {
      const text = value.text.slice(start, start + limitBytes);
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

function* sizedLeases(leases: LeasesView): Generator<Sized<Lease>> {
  for (const item of leases.entries()) {
    const shareBytes = item.share?.spans.reduce(
      (sum, { start, end }) => sum + spanOverheadBytes + 2 * (start.length + end.length),
      leaseBytes,
    );
    yield { item, bytes: leaseBytes + (shareBytes ?? 0) };
  }
}

/** Divides the versioned store into chunks of at most `limit` fragments. */
export function* storeChunks(store: StoreView, limit: number): Steps<ChunkContent> {
  for (const leases of pack(sizedLeases(store.leases), limit)) yield { kind: 'leases', leases };
  for (const kind of ['newest', 'superseded'] as const)
    yield* versionChunks(kind, store.steps(kind), limit, () => store.reader.isCold);
}

export function* versionChunks(
  kind: VersionsContent['kind'],
  versions: Steps<Version>,
  limit: number,
  isCold?: () => boolean,
): Steps<ChunkContent> {
  for (const items of pack(versionFragments(versions), limit, isCold))
    yield items.length === 0 ? undefined : versionChunk(kind, items);
}
