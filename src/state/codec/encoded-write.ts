import { Reader, tagsOf, Writer } from '../../runtime/protobuf.js';
import { keyLimitBytes, valueLimitBytes } from '../limits.js';
import { clientId, type Session, type SessionOperation, type WriteOperation } from '../operation.js';

/** The arguments of a write, valid and encoded. Requests and log entries have the same bytes for them. */
export interface EncodedWrite {
  readonly kind: WriteOperation['kind'];
  /** The fields `key` and `value`, in this order. */
  readonly fields: Uint8Array;
  readonly requestId?: string;
  /** The result of `encodeIssuer`. */
  readonly issuer?: Uint8Array;
}

/** The arguments of an operation on the versioned store, encoded for the log. */
export interface EncodedStoreOperation {
  readonly kind: SessionOperation['kind'];
  readonly fields: Uint8Array;
  readonly requestId?: string;
  /** The result of `encodeIssuer`. */
  readonly issuer?: Uint8Array;
}

/** The arguments have the same tags in the requests of both APIs and in log entries. */
export const argumentTags = tagsOf(
  ['Put', 'Append', 'PutHash']
    .flatMap((name) => [`synod.kv.v1.${name}Request`, `synod.kv.v1.${name}Operation`])
    .concat('etcdserverpb.PutRequest'),
  { key: 1, value: 2 },
);
const sessionTags = tagsOf('synod.kv.v1.Session', { clientId: 1, sequence: 2, acknowledgedThrough: 3 });
export const commandTags = tagsOf('synod.kv.v1.Command', {
  session: 1,
  put: 3,
  append: 4,
  'put-hash': 5,
  transaction: 9,
  compact: 10,
  'grant-lease': 11,
  'revoke-lease': 12,
  requestId: 15,
  issuer: 26,
  batchSession: 28,
});

type WriteKind = WriteOperation['kind'];

export const writeArguments = (writer: Writer, { key, value }: WriteOperation): Writer =>
  writer.text(argumentTags.key, key).text(argumentTags.value, value);

const encodeArguments = Writer.encoder(writeArguments);

export const encodeWrite = (operation: WriteOperation): EncodedWrite => ({
  kind: operation.kind,
  fields: encodeArguments(operation),
});

/** Returns the key of a write, in UTF-8. */
export function keyOf({ fields }: EncodedWrite): Uint8Array {
  const key = new Reader(fields).bytes(argumentTags.key);
  if (key.length === 0) throw new Error('the write has no key');
  return key;
}

export const readSession = (reader: Reader): Session => ({
  clientId: clientId(reader.number(sessionTags.clientId) || reader.reject(1)),
  sequence: reader.number(sessionTags.sequence),
  acknowledgedThrough: reader.number(sessionTags.acknowledgedThrough),
});

/** Continues with the arguments of a write and returns its kind, if the write is the last field of the message. */
export function enterWrite(reader: Reader, tags: Record<WriteKind, number>): WriteKind | undefined {
  if (reader.enterLast(tags.put)) return 'put';
  if (reader.enterLast(tags.append)) return 'append';
  return reader.enterLast(tags['put-hash']) ? 'put-hash' : undefined;
}

/** Skips the key and the value of a write, and rejects the message unless both are valid. */
function skipArguments(reader: Reader): void {
  reader.skipText(argumentTags.key, keyLimitBytes);
  if (reader.isNext(argumentTags.value)) reader.skipText(argumentTags.value, valueLimitBytes);
}

/** Reads the key and the value of a write without decoding them. */
export function readWrite(reader: Reader, kind: WriteKind): EncodedWrite {
  const start = reader.position;
  skipArguments(reader);
  const { source, position: end } = reader;
  return { kind, fields: end - start === source.length ? source : source.subarray(start, end) };
}

const writeSession = (writer: Writer, tag: number, session: Session): Writer =>
  writer
    .begin(tag)
    .number(sessionTags.clientId, session.clientId)
    .number(sessionTags.sequence, session.sequence)
    .number(sessionTags.acknowledgedThrough, session.acknowledgedThrough)
    .end();

/** Adds the session of its batch to the log entry of a write that has none of its own. */
export const withBatchSession: (command: Uint8Array, session: Session) => Uint8Array = Writer.encoder(
  (writer, command, session) => writeSession(writer, commandTags.batchSession, session).fields(command),
);

/** Encodes the log entry of a write, a `synod.kv.v1.Command`. */
export const encodeWriteCommand: (
  write: EncodedWrite | EncodedStoreOperation,
  session: Session | undefined,
) => Uint8Array = Writer.encoder((writer, { kind, fields, requestId = '', issuer }, session) => {
  if (issuer !== undefined) writer.fields(issuer);
  if (session !== undefined) writeSession(writer, commandTags.session, session);
  // These kinds bring their own tags.
  if (kind === 'change-auth' || kind === 'change-quota') writer.fields(fields);
  else writer.bytes(commandTags[kind], fields);
  writer.text(commandTags.requestId, requestId);
});
