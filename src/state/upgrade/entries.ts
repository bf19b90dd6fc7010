import { emptyHash, Hasher, type Hash64 } from '../../runtime/hash.js';
import { hashText, type HashedText } from '../../runtime/hashed-text.js';
import type { StoreCounters } from '../mvcc/store.js';
import type { ChunkContent, EntryFragment } from '../chunks/format.js';
import { contentLimitBytes, pack, slices, type Sized } from '../chunks/packing.js';

/** The length separates the key from the value in the hash. */
export const keyHash = (key: string): Hash64 => new Hasher().text(key).number(key.length);
export const hashWithKey = (key: Hash64, value: HashedText): Hash64 =>
  new Hasher(key).hash64(value).number(value.bytes).finish();

export const entryHash = ({ key, value }: EntryFragment): Hash64 =>
  hashWithKey(new Hasher(key).number(key.text.length), value);

/** Digests and snapshots of state versions 1 to 3 contain only the number of entries and the sum of their hashes. */
export const countersOfEntries = (count: number, { first, second }: Hash64): StoreCounters => ({
  versionCount: count,
  sum: { first, second },
  revision: 0,
  compactRevision: 0,
  historyRevision: 0,
  limits: { historyBytes: 0, chunkBytes: 0 },
  leases: { size: 0, sum: emptyHash, lastRenewal: 0 },
});

/** Upper bound of the encoded size of a fragment without its texts. */
const entryOverheadBytes = 16;

type Entries = Iterable<readonly [key: string, value: HashedText]>;

function* entryFragments(entries: Entries): Generator<Sized<EntryFragment>> {
  for (const [name, value] of entries) {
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

/** Divides entries into chunks of snapshot format 1, with at most `limit` fragments each. */
export function* entryChunks(all: Entries, limit: number): Generator<ChunkContent> {
  for (const entries of pack(entryFragments(all), limit)) yield { kind: 'entries', entries };
}
