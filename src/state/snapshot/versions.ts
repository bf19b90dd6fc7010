import { Reader, tagsOf, Writer } from '../../runtime/protobuf.js';
import { readBytes } from '../codec/write-decoder.js';
import type { Origin } from '../mvcc/version.js';
import type { VersionFragment, VersionsContent } from '../chunks/format.js';

const partTags = tagsOf('synod.snapshot.v1.Part', { newest: 6, superseded: 7 });
const listTags = tagsOf('synod.snapshot.v1.Versions', { versions: 1 });
const tags = tagsOf('synod.snapshot.v1.Version', {
  key: 1,
  value: 2,
  modRevision: 3,
  index: 4,
  version: 5,
  age: 6,
  lease: 7,
  origin: 8,
});
const originTags = tagsOf('synod.snapshot.v1.Origin', { revision: 1, isFirst: 2 });

/** Encodes a chunk of versions like generated code, but much faster. */
export const encodeVersions = Writer.encoder((writer, { kind, versions }: VersionsContent) => {
  writer.begin(partTags[kind]);
  for (const { key, value, modRevision, index, version, age, lease, origin } of versions) {
    writer.begin(listTags.versions).binaryString(tags.key, key.text).binaryString(tags.value, value.text);
    writer.number(tags.modRevision, modRevision).number(tags.index, index).number(tags.version, version);
    writer.number(tags.age, age).optionalNumber(tags.lease, lease);
    if (origin)
      writer
        .begin(tags.origin)
        .number(originTags.revision, origin.revision)
        .number(originTags.isFirst, Number(origin.isFirst))
        .end();
    writer.end();
  }
  writer.end();
});

const readOrigin = (reader: Reader): Origin => ({
  revision: reader.number(originTags.revision),
  isFirst: reader.number(originTags.isFirst) !== 0,
});

function readVersion(reader: Reader): VersionFragment {
  const key = readBytes(reader, tags.key);
  const value = readBytes(reader, tags.value);
  const modRevision = reader.number(tags.modRevision);
  const index = reader.number(tags.index);
  // Generated code truncates the index to 32 bits.
  if (index >= 2 ** 32) reader.reject(undefined);
  const version = reader.number(tags.version);
  const age = reader.number(tags.age);
  const origin = reader.isNext(tags.origin) ? reader.message(tags.origin, readOrigin) : undefined;
  return { key, value, modRevision, index, version, age, lease: undefined, origin };
}

/**
 * Decodes a chunk of versions as the snapshot writer encodes it. Returns undefined for anything else, also if a version has a
 * lease.
 */
export function decodeVersions(chunk: Uint8Array): VersionsContent | undefined {
  const reader = new Reader(chunk);
  const kind = reader.isNext(partTags.newest) ? 'newest' : 'superseded';
  if (!reader.enterLast(partTags[kind])) return undefined;
  return reader.complete({ kind, versions: reader.list(listTags.versions, readVersion) });
}
