import { bufferOf } from '../../runtime/bytes.js';
import { Hasher } from '../../runtime/hash.js';
import { FieldReader } from '../../runtime/protobuf.js';
import { hashBytes, noBytes, type HashedBytes } from '../mvcc/version.js';
import { argumentTags, commandTags, enterWrite, readSession } from './encoded-write.js';
import { emptyText, type HashedText } from '../hashed-text.js';
import type { Session, WriteOperation } from '../operation.js';
import { TextReader } from './text-reader.js';

/** A write with the hash of its value. */
export interface HashedWrite {
  readonly session: Session;
  readonly operation: WriteOperation;
  readonly value: HashedText;
}

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
/** Replaces invalid bytes, like generated code. */
const decodeLeniently = (bytes: Uint8Array): string => decoder.decode(bytes);

/**
 * Decodes a log entry if it is a write in the encoding of `encodeWriteCommand`. Returns undefined for any other, which
 * `decodeCommand` decodes.
 */
export function decodeWrite(command: Uint8Array): HashedWrite | undefined {
  const reader = new TextReader(command, decodeLeniently);
  const session = readSession(reader, commandTags.session);
  const kind = enterWrite(reader, command.length);
  if (session === undefined || kind === undefined) return undefined;
  const key = reader.text(argumentTags.key);
  const value = reader.isAtEnd ? emptyText : reader.text(argumentTags.value);
  if (key === undefined || value === undefined || !reader.isAtEnd) return undefined;
  return { session, operation: { kind, key: key.text, value: value.text }, value };
}

/** A write of state version 4, whose arguments are the bytes of the request. */
export interface BytesWrite {
  readonly kind: WriteOperation['kind'];
  readonly key: HashedBytes;
  readonly value: HashedBytes;
}

export interface SessionWrite extends BytesWrite {
  readonly session: Session;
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

/** As `decodeWrite`, but without decoding text. */
export function decodeBytesWrite(command: Uint8Array): SessionWrite | undefined {
  const reader = new FieldReader(command);
  const session = readSession(reader, commandTags.session);
  const kind = enterWrite(reader, command.length);
  if (session === undefined || kind === undefined) return undefined;
  const source = bufferOf(command);
  const key = readBytes(reader, argumentTags.key, source);
  const value = reader.isAtEnd ? noBytes : readBytes(reader, argumentTags.value, source);
  if (key === undefined || value === undefined || !reader.isAtEnd) return undefined;
  return { session, kind, key, value };
}

/** Reads and hashes a field with bytes. Returns undefined if another one comes next. */
export function readBytes(reader: FieldReader, tag: number, source: Buffer): HashedBytes | undefined {
  const end = reader.enter(tag);
  if (end === undefined) return undefined;
  const start = reader.position;
  reader.skipTo(end);
  const { first, second } = new Hasher().groupsOf(source, start, end);
  return { text: source.toString('latin1', start, end), first, second };
}
