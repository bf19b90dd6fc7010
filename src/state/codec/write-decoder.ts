import { readBinaryString } from '../../runtime/bytes.js';
import { Hasher } from '../../runtime/hash.js';
import type { Reader } from '../../runtime/protobuf.js';
import { hashBytes, type HashedBytes } from '../mvcc/version.js';
import type { WriteOperation } from '../operation.js';

/** A write of state version 4, whose arguments are the bytes of the request. */
export interface BytesWrite {
  readonly kind: WriteOperation['kind'];
  readonly key: HashedBytes;
  readonly value: HashedBytes;
}

/** Encodes the arguments of a write as UTF-8. */
export const bytesWriteOf = ({ kind, key, value }: WriteOperation): BytesWrite => ({
  kind,
  key: utf8Of(key),
  value: utf8Of(value),
});

/** The UTF-8 of a text. ASCII text stays the same string. */
export const utf8Of = (text: string): HashedBytes =>
  hashBytes(Buffer.byteLength(text) === text.length ? text : Buffer.from(text).toString('latin1'));

/** Reads and hashes a field with bytes. */
export function readBytes(reader: Reader, tag: number): HashedBytes {
  const start = reader.skip(tag);
  const { source, position: end } = reader;
  const { first, second } = new Hasher().groupsOf(source, start, end);
  return { text: readBinaryString(source, start, end), first, second };
}
