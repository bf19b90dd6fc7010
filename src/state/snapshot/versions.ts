import { Reader, tagsOf, Writer } from '../../runtime/protobuf.js';
import { readBytes } from '../codec/write-decoder.js';
import type { VersionFragment, VersionsContent } from './format.js';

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
});

/** Encodes a chunk of versions like generated code, but much faster. */
export const encodeVersions = Writer.encoder((writer, { kind, versions }: VersionsContent) => {
  writer.begin(partTags[kind]);
  for (const { key, value, modRevision, index, version, age, lease } of versions) {
    writer.begin(listTags.versions).binaryString(tags.key, key.text).binaryString(tags.value, value.text);
    writer.number(tags.modRevision, modRevision).number(tags.index, index).number(tags.version, version);
    writer.number(tags.age, age).optionalNumber(tags.lease, lease).end();
  }
  writer.end();
});

function readVersion(reader: Reader): VersionFragment {
  const key = readBytes(reader, tags.key);
  const value = readBytes(reader, tags.value);
  const modRevision = reader.number(tags.modRevision);
  const index = reader.number(tags.index);
  // Generated code truncates the index to 32 bits.
  if (index >= 2 ** 32) reader.reject(undefined);
  const version = reader.number(tags.version);
  return { key, value, modRevision, index, version, age: reader.number(tags.age), lease: undefined };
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
