import { bufferOf } from '../../runtime/bytes.js';
import { noBytes } from '../mvcc/version.js';
import {
  FieldReader,
  numberFieldBytes,
  textFieldBytes,
  varintBytes,
  writeLength,
  writeNumberField,
  writeTextField,
} from '../../runtime/protobuf.js';
import { readBytes } from '../codec/write-decoder.js';
import type { VersionFragment, VersionsContent } from './format.js';

/** Tags of `Part`, `Versions` and `Version` in synod/snapshot/v1/snapshot.proto. */
const tags = {
  newest: 0x32,
  superseded: 0x3a,
  version: 0x0a,
  key: 0x0a,
  value: 0x12,
  modRevision: 0x18,
  index: 0x20,
  puts: 0x28,
  age: 0x30,
} as const;

const sizeOf = ({ key, value, modRevision, index, version, age }: VersionFragment): number =>
  textFieldBytes(key.text.length) +
  textFieldBytes(value.text.length) +
  numberFieldBytes(modRevision) +
  numberFieldBytes(index) +
  numberFieldBytes(version) +
  numberFieldBytes(age);

/** Encodes a chunk of versions like generated code, but much faster. Returns undefined if a version has a lease. */
export function encodeVersions({ kind, versions }: VersionsContent): Uint8Array | undefined {
  let length = 0;
  for (const version of versions) {
    if (version.lease !== undefined) return undefined;
    const size = sizeOf(version);
    length += 1 + varintBytes(size) + size;
  }
  const chunk = Buffer.allocUnsafe(1 + varintBytes(length) + length);
  let end = writeLength(chunk, tags[kind], length, 0);
  for (const fragment of versions) {
    const { key, value, modRevision, index, version, age } = fragment;
    end = writeLength(chunk, tags.version, sizeOf(fragment), end);
    end = writeTextField(chunk, tags.key, key.text, key.text.length, end);
    end = writeTextField(chunk, tags.value, value.text, value.text.length, end);
    end = writeNumberField(chunk, tags.modRevision, modRevision, end);
    end = writeNumberField(chunk, tags.index, index, end);
    end = writeNumberField(chunk, tags.puts, version, end);
    end = writeNumberField(chunk, tags.age, age, end);
  }
  return chunk;
}

/**
 * Decodes a chunk of versions as the snapshot writer encodes it. Returns undefined for anything else, also if a version has a
 * lease.
 */
export function decodeVersions(chunk: Uint8Array): VersionsContent | undefined {
  const reader = new FieldReader(chunk);
  const kind = reader.isNext(tags.newest) ? 'newest' : 'superseded';
  if (reader.enter(tags[kind]) !== chunk.length) return undefined;
  const source = bufferOf(chunk);
  const versions: VersionFragment[] = [];
  while (!reader.isAtEnd) {
    const end = reader.enter(tags.version);
    const key = readBytes(reader, tags.key, source);
    const value = reader.isNext(tags.value) ? readBytes(reader, tags.value, source) : noBytes;
    const modRevision = reader.number(tags.modRevision);
    const index = reader.number(tags.index);
    const version = reader.number(tags.puts);
    const age = reader.number(tags.age);
    if (key === undefined || value === undefined || reader.position !== end) return undefined;
    if (modRevision === undefined || index === undefined || version === undefined || age === undefined)
      return undefined;
    // Generated code truncates it.
    if (index >= 2 ** 32) return undefined;
    versions.push({ key, value, modRevision, index, version, age, lease: undefined });
  }
  return { kind, versions };
}
