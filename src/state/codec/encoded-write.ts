import type { StoreOperation } from '../mvcc/operation.js';
import {
  bytesFieldBytes,
  FieldReader,
  numberFieldBytes,
  textFieldBytes,
  writeBytesField,
  writeLength,
  writeNumberField,
  writeTextField,
} from '../../runtime/protobuf.js';
import { keyLimitBytes, valueLimitBytes } from '../limits.js';
import { clientId, type Session, type WriteOperation } from '../operation.js';

/** The arguments of a write, valid and encoded. Requests and log entries have the same bytes for them. */
export interface EncodedWrite {
  readonly kind: WriteOperation['kind'];
  /** The fields `key` and `value`, in this order. */
  readonly fields: Uint8Array;
  readonly requestId?: string;
}

/** The arguments of an operation on the versioned store, encoded for the log. */
export interface EncodedStoreOperation {
  readonly kind: StoreOperation['kind'];
  readonly fields: Uint8Array;
  readonly requestId?: string;
}

/** Tags of the arguments in requests and log entries. */
export const argumentTags = { key: 0x0a, value: 0x12 } as const;
/** Tags of Session. */
const sessionTags = { clientId: 0x08, sequence: 0x10, acknowledgedThrough: 0x18 } as const;
/** Tags of Command. */
export const commandTags = {
  session: 0x0a,
  put: 0x1a,
  append: 0x22,
  'put-hash': 0x2a,
  transaction: 0x4a,
  compact: 0x52,
  'grant-lease': 0x5a,
  'revoke-lease': 0x62,
  requestId: 0x7a,
} as const;

export function encodeWrite({ kind, key, value }: WriteOperation): EncodedWrite {
  const [keyBytes, valueBytes] = [Buffer.byteLength(key), Buffer.byteLength(value)];
  const fields = Buffer.allocUnsafe(textFieldBytes(keyBytes) + textFieldBytes(valueBytes));
  const end = writeTextField(fields, argumentTags.key, key, keyBytes, 0);
  writeTextField(fields, argumentTags.value, value, valueBytes, end);
  return { kind, fields };
}

/** The key of a write, in UTF-8. */
export function keyOf({ fields }: EncodedWrite): Uint8Array {
  const key = new FieldReader(fields).bytes(argumentTags.key);
  if (key === undefined) throw new Error('the write has no key');
  return key;
}

/** Reads a session field. Returns undefined unless it is valid and has only the known fields in order. */
export function readSession(reader: FieldReader, tag: number): Session | undefined {
  const end = reader.enter(tag);
  if (end === undefined) return undefined;
  const id = reader.number(sessionTags.clientId);
  const sequence = reader.number(sessionTags.sequence);
  const acknowledgedThrough = reader.number(sessionTags.acknowledgedThrough);
  if (id === undefined || id === 0 || sequence === undefined || acknowledgedThrough === undefined)
    return undefined;
  return reader.position === end ? { clientId: clientId(id), sequence, acknowledgedThrough } : undefined;
}

/** Continues with the arguments of a write, and returns its kind. Returns undefined unless they end at `end`. */
export function enterWrite(reader: FieldReader, end: number): WriteOperation['kind'] | undefined {
  if (reader.isNext(commandTags.put)) return reader.enter(commandTags.put) === end ? 'put' : undefined;
  const kind = reader.isNext(commandTags.append) ? 'append' : 'put-hash';
  return reader.enter(commandTags[kind]) === end ? kind : undefined;
}

/** Skips key and value of a write. Returns whether they are valid. */
export const skipArguments = (reader: FieldReader): boolean =>
  reader.skipText(argumentTags.key, keyLimitBytes) !== undefined &&
  (!reader.isNext(argumentTags.value) || reader.skipText(argumentTags.value, valueLimitBytes) !== undefined);

const sessionBytes = ({ clientId, sequence, acknowledgedThrough }: Session): number =>
  numberFieldBytes(clientId) + numberFieldBytes(sequence) + numberFieldBytes(acknowledgedThrough);

function writeSession(target: Uint8Array, session: Session, offset: number): number {
  let end = writeNumberField(target, sessionTags.clientId, session.clientId, offset);
  end = writeNumberField(target, sessionTags.sequence, session.sequence, end);
  return writeNumberField(target, sessionTags.acknowledgedThrough, session.acknowledgedThrough, end);
}

/** Encodes the log entry of a write, an encoded `synod.kv.v1.Command`. */
export function encodeWriteCommand(
  { kind, fields, requestId = '' }: EncodedWrite | EncodedStoreOperation,
  session: Session,
): Uint8Array {
  const length = sessionBytes(session);
  const idBytes = requestId === '' ? 0 : Buffer.byteLength(requestId);
  const command = Buffer.allocUnsafe(
    bytesFieldBytes(length) + bytesFieldBytes(fields.length) + textFieldBytes(idBytes),
  );
  const start = writeLength(command, commandTags.session, length, 0);
  const end = writeBytesField(command, commandTags[kind], fields, writeSession(command, session, start));
  writeTextField(command, commandTags.requestId, requestId, idBytes, end);
  return command;
}
