import type {
  GetResponse,
  Operation as OperationMessage,
  OperationResult,
  Session as SessionMessage,
} from '../../../gen/synod/kv/v1/kv.js';
import { Reader, tagsOf, Writer } from '../../runtime/protobuf.js';
import { readSession, readWrite, type EncodedWrite } from './encoded-write.js';
import { keyLimitBytes } from '../limits.js';
import {
  clientId,
  type GetOperation,
  type Operation,
  type Request,
  type Result,
  type Session,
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
}

/** A request to KVService as a replica receives it. */
export type KeyValueRequest = Request | WriteRequest;

const writeTags = tagsOf(
  ['synod.kv.v1.PutRequest', 'synod.kv.v1.AppendRequest', 'synod.kv.v1.PutHashRequest'],
  { session: 3 },
);
export const getTags = tagsOf(['synod.kv.v1.GetRequest', 'synod.kv.v1.GetOperation'], { key: 1 });
export const getResponseTags = tagsOf('synod.kv.v1.GetResponse', { value: 1, found: 2 });

/**
 * Reads a PutRequest, AppendRequest or PutHashRequest without decoding key and value. Returns undefined unless the message is
 * valid and contains exactly the known fields in order; the generated decoder then accepts or refuses it.
 */
export function readWriteRequest(
  kind: WriteOperation['kind'],
  message: Uint8Array,
): WriteRequest | undefined {
  const reader = new Reader(message);
  const write = readWrite(reader, kind);
  const session = reader.isNext(writeTags.session)
    ? reader.message(writeTags.session, readSession)
    : undefined;
  return reader.complete({ kind: 'write', write, session });
}

export const readGet = (reader: Reader): GetOperation => ({
  kind: 'get',
  key: reader.source.toString('utf8', reader.skipText(getTags.key, keyLimitBytes), reader.position),
});

/** Reads a GetRequest. Returns undefined unless the key is valid and the only field. */
export function readGetRequest(message: Uint8Array): GetOperation | undefined {
  const reader = new Reader(message);
  return reader.complete(readGet(reader));
}

export const writeGetResponse = (writer: Writer, { value, found }: GetResponse): Writer =>
  writer.text(getResponseTags.value, value).number(getResponseTags.found, Number(found));

export const encodeGetResponse = Writer.encoder(writeGetResponse);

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
