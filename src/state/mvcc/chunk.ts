import { countBefore } from '../../runtime/binary-search.js';
import { HashSum } from '../../runtime/hash.js';
import { isTombstone, live, valueBytesOf, type Version } from './version.js';

const chunkLimitChanges = 1024;

/** Approximate memory of a change, and of a superseded version without its value. */
const changeBytes = 24;
const versionBytes = 136;

/** Longer values have a row of their own in the state file. */
export const shortValueBytes = 1536;

/** Approximate memory of a version. The value of a stored one stays on disk. */
export const memoryBytesOf = (version: Version): number =>
  changeBytes +
  versionBytes +
  version.key.length +
  (version.valueBytes === undefined ? version.value.length : 0);

/** As `memoryBytesOf`, for a tombstone or a stored version. */
export const memoryBytesOfKey = (keyBytes: number): number => changeBytes + versionBytes + keyBytes;

/** Approximate memory of a change and of the stored version that it supersedes. Part of state version 15. */
export const costOfChange = (keyBytes: number, valueBytes: number): number =>
  2 * memoryBytesOfKey(keyBytes) + valueBytes;

/** For a caller that uses a value many times: returns a version that has it in memory, unless it is long. */
export function withShortValue(version: Version): Version {
  if ((version.valueBytes ?? Infinity) > shortValueBytes) return version;
  const { value, valueFirst, valueSecond } = version;
  return { ...version, value, valueFirst, valueSecond, valueBytes: undefined };
}

/** A change of a key, with the version that it replaced; undefined if the key did not exist, or if that version is compacted. */
export interface StoreEvent {
  readonly change: Version;
  readonly before: Version | undefined;
}

/** Changes of consecutive revisions, which are given up together. */
export class Chunk {
  /** In order of revision and index. Those in the state file and deferred deletions are left out, but the counters include them. */
  changes: Version[] = [];
  /** The preceding version of each changed key, which may be a tombstone. */
  superseded: (Version | undefined)[] = [];
  tombstones: Version[] = [];
  /** What the state loses with this chunk: the versions superseded in it, and its tombstones. */
  readonly released = new HashSum();
  releasedVersions = 0;
  changeCount = 0;
  bytes = 0;
  /** Approximate memory that the puts of this chunk have added to the store. Not part of the replicated state. */
  writtenBytes = 0;
  /** Not part of the replicated state, because it includes tombstones that are already dropped. */
  supersededCount = 0;

  constructor(readonly firstRevision: number) {}

  add(change: Version, superseded: Version | undefined): void {
    this.changes.push(change);
    this.superseded.push(superseded);
    if (isTombstone(change)) this.tombstones.push(change);
    this.count(change, superseded);
  }

  /** As `add`, for a change that is in the state file, or deferred. */
  count(change: Version, superseded: Version | undefined): void {
    this.changeCount += 1;
    this.bytes += changeBytes;
    if (superseded !== undefined) this.supersededCount += 1;
    // A superseded tombstone was released with its own chunk, or will be.
    const before = live(superseded);
    if (before !== undefined) this.#release(before);
    if (isTombstone(change)) this.#release(change);
    else this.writtenBytes += changeBytes + versionBytes + change.key.length + valueBytesOf(change);
  }

  hasRoom(limitBytes: number): boolean {
    return this.changeCount < chunkLimitChanges && this.bytes < limitBytes;
  }

  /** Returns a copy with the same counters that holds only the changes after a revision, or after the first ones of it. */
  after(revision: number, changeCount = Infinity): Chunk {
    const copy = new Chunk(this.firstRevision);
    const isEarlier = ({ modRevision, index }: Version): boolean =>
      modRevision < revision || (modRevision === revision && index < changeCount);
    const start = countBefore(this.changes, isEarlier);
    copy.changes = this.changes.slice(start);
    copy.superseded = this.superseded.slice(start);
    copy.tombstones = this.tombstones.slice(countBefore(this.tombstones, isEarlier));
    copy.released.add(this.released);
    for (const name of chunkCounters) copy[name] = this[name];
    return copy;
  }

  /** Returns a copy without what some of its changes have counted. The changes themselves stay. */
  without(share: Chunk): Chunk {
    const copy = this.after(0);
    copy.released.subtract(share.released);
    for (const name of ['releasedVersions', 'changeCount', 'bytes'] as const) copy[name] -= share[name];
    return copy;
  }

  /** Returns a copy with the same counters that does not refer to some versions. */
  purged(isPurged: (version: Version) => boolean): Chunk {
    const copy = this.after(Infinity);
    for (const [position, change] of this.changes.entries()) {
      if (isPurged(change)) continue;
      const before = this.superseded[position];
      copy.changes.push(change);
      copy.superseded.push(before && isPurged(before) ? undefined : before);
      if (isTombstone(change)) copy.tombstones.push(change);
    }
    return copy;
  }

  #release(version: Version): void {
    this.released.add(version);
    this.releasedVersions += 1;
    this.bytes += versionBytes + valueBytesOf(version);
  }
}

/** In the order in which the state file has them. */
export const chunkCounters = [
  'releasedVersions',
  'changeCount',
  'bytes',
  'writtenBytes',
  'supersededCount',
] as const;

/** The number of changes before an index of a revision. An erasure can leave gaps in the indexes. */
const positionIn = (chunk: Chunk | undefined, revision: number, index: number): number =>
  countBefore(
    chunk?.changes ?? [],
    (change) => change.modRevision < revision || (change.modRevision === revision && change.index < index),
  );

/** The preceding version of the same key, also if it is a tombstone. Undefined if there is none or it is compacted. */
export function versionBefore(
  chunks: readonly Chunk[],
  { modRevision, index }: Version,
): Version | undefined {
  const chunk = chunks[countBefore(chunks, (one) => one.firstRevision <= modRevision) - 1];
  return chunk?.superseded[positionIn(chunk, modRevision, index)];
}

/** The changes of consecutive chunks; see `VersionedStore.changes`. */
export function* changesIn(
  chunks: readonly Chunk[],
  revision: number,
  skipped: number,
  compactRevision: number,
): Generator<StoreEvent> {
  let next = Math.max(0, countBefore(chunks, ({ firstRevision }) => firstRevision <= revision) - 1);
  let position = positionIn(chunks[next], revision, skipped);
  for (let chunk = chunks[next]; chunk !== undefined; chunk = chunks[next]) {
    for (let change = chunk.changes[position]; change !== undefined; change = chunk.changes[position]) {
      const isCompacted = change.modRevision <= compactRevision;
      yield { change, before: isCompacted ? undefined : live(chunk.superseded[position]) };
      position += 1;
    }
    next += 1;
    position = 0;
  }
}
