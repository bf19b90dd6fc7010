import type {
  GetResponse,
  Operation as OperationMessage,
  OperationResult,
  Session as SessionMessage,
} from '../../../gen/synod/kv/v1/kv.js';
import { bufferOf } from '../../runtime/bytes.js';
import {
  FieldReader,
  numberFieldBytes,
  textFieldBytes,
  writeNumberField,
  writeTextField,
} from '../../runtime/protobuf.js';
import { argumentTags, readSession, skipArguments, type EncodedWrite } from './encoded-write.js';
import { keyLimitBytes } from '../limits.js';
import {
  clientId,
  type GetOperation,
  type Operation,
  type Request,
  type Result,
  type Session,
  type StoreRequest,
  type WriteOperation,
} from '../operation.js';

/** @throws RangeError if the client id is invalid */
export const sessionFromWire = (message: SessionMessage | undefined): Session | undefined =>
  message && { ...message, clientId: clientId(message.clientId) };

/** Decodes an operation of a Pipeline frame; undefined if the kind is unknown. */
export const operationFromWire = ({ kind }: OperationMessage): Operation | undefined => {
  switch (kind?.$case) {
    case 'get':
      return { kind: 'get', key: kind.value.key };
    case 'put':
      return { kind: 'put', ...kind.value };
    case 'append':
      return { kind: 'append', ...kind.value };
    case 'putHash':
      return { kind: 'put-hash', ...kind.value };
    case undefined:
      return undefined;
  }
};

/** The request of a write whose arguments stay encoded. */
export interface WriteRequest {
  readonly kind: 'write';
  readonly write: EncodedWrite;
  readonly session: Session | undefined;
  readonly requestId?: string;
}

/** A request to KVService as a replica receives it. */
export type KeyValueRequest = Request | WriteRequest;

/** A request as a replica receives it. */
export type ReceivedRequest = KeyValueRequest | StoreRequest;

/** Tag of PutRequest, AppendRequest and PutHashRequest, after the arguments. */
const sessionTag = 0x1a;

/**
 * Reads a PutRequest, AppendRequest or PutHashRequest without decoding key and value. Returns undefined unless the message is
 * valid and contains exactly the known fields in order; the generated decoder then accepts or refuses it.
 */
export function readWriteRequest(
  kind: WriteOperation['kind'],
  message: Uint8Array,
): WriteRequest | undefined {
  const reader = new FieldReader(message);
  if (!skipArguments(reader)) return undefined;
  const write = { kind, fields: message.subarray(0, reader.position) };
  if (reader.isAtEnd) return { kind: 'write', write, session: undefined };
  const session = readSession(reader, sessionTag);
  const isWhole = reader.position === message.length;
  return session === undefined || !isWhole ? undefined : { kind: 'write', write, session };
}

/** Reads a GetRequest. Returns undefined unless the key is valid and the only field. */
export function readGetRequest(message: Uint8Array): GetOperation | undefined {
  const reader = new FieldReader(message);
  const start = reader.skipText(argumentTags.key, keyLimitBytes);
  if (start === undefined || !reader.isAtEnd) return undefined;
  return { kind: 'get', key: bufferOf(message).toString('utf8', start) };
}

/** Tags of GetResponse. */
const getTags = { value: 0x0a, found: 0x10 } as const;

/** The bytes of a GetResponse. */
export function encodeGetResponse({ value, found }: GetResponse): Buffer {
  const length = Buffer.byteLength(value);
  const bytes = Buffer.allocUnsafe(textFieldBytes(length) + numberFieldBytes(Number(found)));
  const end = writeTextField(bytes, getTags.value, value, length, 0);
  writeNumberField(bytes, getTags.found, Number(found), end);
  return bytes;
}

/** Reads a GetResponse. Returns undefined unless it contains only the known fields in order. */
export function readGetResponse(message: Uint8Array): Result | undefined {
  const reader = new FieldReader(message);
  const value = reader.isNext(getTags.value) ? reader.bytes(getTags.value) : noBytes;
  const found = reader.number(getTags.found);
  if (value === undefined || found === undefined || !reader.isAtEnd) return undefined;
  return { kind: 'get', value: bufferOf(value).toString(), found: found !== 0 };
}

const noBytes = new Uint8Array();

/** Decodes the result of an operation of a Pipeline frame; undefined if it is an error or its kind is unknown. */
export const operationResultFromWire = (result: OperationResult['result']): Result | undefined => {
  switch (result?.$case) {
    case 'get':
      return { kind: 'get', value: result.value.value, found: result.value.found };
    case 'put':
      return { kind: 'put' };
    case 'append':
      return { kind: 'append' };
    case 'putHash':
      return { kind: 'put-hash', previousValue: result.value.previousValue };
    default:
      return undefined;
  }
};
