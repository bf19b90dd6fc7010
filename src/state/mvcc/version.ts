import { readBinaryString } from '../../runtime/bytes.js';
import { emptyHash, Hasher, type Hash64 } from '../../runtime/hash.js';

/**
 * Bytes as a string with one code unit for each byte. V8 stores it without overhead, and the order of strings is the order
 * of the bytes. `first` and `second` are the state of a `Hasher` after `groups`, which an append continues.
 */
export interface HashedBytes extends Hash64 {
  readonly text: string;
}

export const noBytes: HashedBytes = { text: '', ...emptyHash };

/** Copies bytes into the form that the store keeps, unless they have it. */
export function hashBytes(bytes: string | Buffer): HashedBytes {
  const text = typeof bytes === 'string' ? bytes : readBinaryString(bytes, 0, bytes.length);
  const { first, second } =
    typeof bytes === 'string' ? new Hasher().groups(text) : new Hasher().groupsOf(bytes, 0, bytes.length);
  return { text, first, second };
}

/** Costs as much as the suffix alone. */
export function appendBytes(before: HashedBytes, suffix: string): HashedBytes {
  const text = before.text + suffix;
  const { first, second } = new Hasher(before).groups(text, before.text.length - (before.text.length % 4));
  return { text, first, second };
}

/** A signed 64-bit number in decimal; more than a JavaScript number can hold. */
export type LeaseId = string;

/** Selects the keys of all leases. From state version 15 on, a deferred deletion in a state file can have it. */
export const anyLease: LeaseId = '*';

export const hasLease = (version: Version | undefined, id: LeaseId): boolean =>
  id === anyLease ? version?.lease !== undefined : version?.lease === id;

/**
 * Marks a change that a move between groups has made. A history only grows at its end, so a moved version is appended like a write, and
 * keeps the revision of the original write beside its position.
 */
export interface Origin {
  /** Always below `modRevision`, so a compaction never drops what a later revision needs. */
  readonly revision: number;
  /** The key did not exist in this store before. */
  readonly isFirst: boolean;
}

/** One change of a key. `first` and `second` are the hash of all of it. */
export interface Version extends Hash64 {
  readonly key: string;
  /** Empty in a tombstone. */
  readonly value: string;
  /** Present if reading `value` can read from disk; see `valueBytesOf`. */
  readonly valueBytes?: number | undefined;
  /** Present with `valueBytes`. Writes the value without making a string of it. */
  copyValue?(target: Buffer, offset: number): void;
  /** Throws what a read of the value from disk would throw, without copying it. */
  verifyValue?(): void;
  /** Hash state of the value, as in `HashedBytes`. */
  readonly valueFirst: number;
  readonly valueSecond: number;
  /** Revision of the put that created the key; 0 in a tombstone. */
  readonly createRevision: number;
  /** Revision of this change in this store; clients see `revisionOf`. */
  readonly modRevision: number;
  /** Position among the changes of the revision, from 0. */
  readonly index: number;
  /** Puts since the key was created, from 1; 0 in a tombstone. */
  readonly version: number;
  readonly lease: LeaseId | undefined;
  readonly origin?: Origin | undefined;
}

export const revisionOf = (version: Version): number => version.origin?.revision ?? version.modRevision;

/** Deletions and further puts end a version. The first put of a key follows a tombstone or nothing. */
export const endsVersion = ({ origin, version }: Version): boolean => !(origin?.isFirst ?? version === 1);

export function withOrigin(version: Version, origin: Origin | undefined): Version {
  if (origin === undefined) return version;
  const { first, second } = new Hasher(version)
    .number(origin.revision)
    .low32(Number(origin.isFirst))
    .finish();
  // A copy by spreading is slow to create, and slow to read.
  const { key, value, valueFirst, valueSecond, createRevision, modRevision, index, lease } = version;
  return {
    first,
    second,
    key,
    value,
    valueFirst,
    valueSecond,
    createRevision,
    modRevision,
    index,
    version: version.version,
    lease,
    origin,
  };
}

/**
 * Creates all versions, so that they have the same layout in memory.
 * @param name the text of the key, which the versions of a key share
 */
export function versionOf(
  name: string,
  key: HashedBytes,
  value: HashedBytes,
  createRevision: number,
  modRevision: number,
  index: number,
  version: number,
  lease: LeaseId | undefined,
): Version {
  const hasher = new Hasher(key)
    .rest(key.text)
    .hash64(value)
    .rest(value.text)
    .low32(createRevision)
    .low32(modRevision)
    .low32(index)
    .low32(version);
  if (lease !== undefined) hasher.text(lease);
  const { first, second } = hasher.finish();
  return {
    first,
    second,
    key: name,
    value: value.text,
    valueFirst: value.first,
    valueSecond: value.second,
    createRevision,
    modRevision,
    index,
    version,
    lease,
  };
}

/** Hashes only what a client sees of a version, so the result is the same in any group or file. */
export const portableVersion = ({
  key,
  value,
  createRevision,
  modRevision,
  version,
  lease,
}: Pick<Version, 'key' | 'value' | 'createRevision' | 'modRevision' | 'version' | 'lease'>): Version =>
  versionOf(key, hashBytes(key), hashBytes(value), createRevision, modRevision, 0, version, lease);

export const tombstoneOf = (key: string, revision: number, index: number): Version =>
  versionOf(key, hashBytes(key), noBytes, 0, revision, index, 0, undefined);

export const valueOf = ({ value, valueFirst, valueSecond }: Version): HashedBytes => ({
  text: value,
  first: valueFirst,
  second: valueSecond,
});

/** A deletion, kept until it is compacted: reads before it need the versions that it ended. */
export const isTombstone = ({ version }: Version): boolean => version === 0;

/** Returns the argument unless it is a tombstone. */
export const live = (version: Version | undefined): Version | undefined =>
  version === undefined || isTombstone(version) ? undefined : version;

export const valueBytesOf = (version: Version): number => version.valueBytes ?? version.value.length;

/** Bytes of key and value; 0 for a tombstone. */
export const liveBytesOf = (version: Version | undefined): number =>
  version === undefined || isTombstone(version) ? 0 : version.key.length + valueBytesOf(version);
