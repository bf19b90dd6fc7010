/** The entries of etcd's bucket `key`: a revision, and the version of a key that it has written. */

import { Writer } from '../runtime/protobuf.js';
import { isTombstone, valueBytesOf, type Version } from '../state/mvcc/version.js';
import type { LazyValue, NewEntry } from './bolt-writer.js';
import { keyValueTags as tags, revisionKeyBytes } from './messages.js';

const separator = '_'.charCodeAt(0);
const deletionMark = 't'.charCodeAt(0);

function writeCount(target: Buffer, count: number, offset: number): void {
  target.writeUInt32BE(Math.floor(count / 2 ** 32), offset);
  target.writeUInt32BE(count >>> 0, offset + 4);
}

export function revisionKey(revision: number, index = 0, isDeletion = false): Buffer {
  const key = Buffer.allocUnsafe(revisionKeyBytes + Number(isDeletion));
  writeCount(key, revision, 0);
  key[8] = separator;
  writeCount(key, index, 9);
  if (isDeletion) key[revisionKeyBytes] = deletionMark;
  return key;
}

/** Of a deletion, etcd stores only the key. */
function writeVersion(writer: Writer, version: Version): void {
  writer.binaryString(tags.key, version.key);
  if (isTombstone(version)) return;
  writer.number(tags.createRevision, version.createRevision).number(tags.modRevision, version.modRevision);
  writer
    .number(tags.version, version.version)
    .lazyBinaryString(tags.value, version, valueBytesOf(version))
    .optionalNumber(tags.lease, version.lease);
}

export const encodeVersion = Writer.encoder(writeVersion);
/** Does not read the value. */
export const encodedBytesOf = Writer.sizer(writeVersion);
const encodeVersionAt = Writer.inPlaceEncoder(writeVersion);

class LazyVersion implements LazyValue {
  readonly length: number;

  constructor(private readonly version: Version) {
    this.length = encodedBytesOf(version);
  }

  copyTo(target: Buffer, offset: number): void {
    encodeVersionAt(this.version, target, offset);
  }
}

/** @param versions in the order of their revisions */
export function* keyEntries(versions: Iterable<Version>): Generator<NewEntry> {
  let revision = 0;
  let index = 0;
  for (const version of versions) {
    index = version.modRevision === revision ? index + 1 : 0;
    revision = version.modRevision;
    yield { key: revisionKey(revision, index, isTombstone(version)), value: new LazyVersion(version) };
  }
}
