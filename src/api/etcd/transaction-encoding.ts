import {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  type RequestOp,
  type TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { OperationReply, Outcome, Transaction, TransactionReply } from '../../state/mvcc/transaction.js';
import type { Version } from '../../state/mvcc/version.js';
import {
  bytesField,
  encodeMessage,
  messageField,
  numberField,
  type Field,
} from '../../runtime/protobuf-fields.js';
import {
  bytesFieldBytes,
  numberFieldBytes,
  writeBytesField,
  writeLength,
  writeNumberField,
} from '../../runtime/protobuf.js';
import { select } from './range.js';
import { keyValueField } from './range-encoding.js';

/** Tags of the messages in a TxnResponse. Each response begins with a header. */
const tags = {
  header: 0x0a,
  revision: 0x18,
  transaction: { succeeded: 0x10, responses: 0x1a },
  response: { range: 0x0a, put: 0x12, deleteRange: 0x1a, transaction: 0x22 },
  range: { kvs: 0x12, more: 0x18, count: 0x20 },
  put: { prevKv: 0x12 },
  deleteRange: { deleted: 0x10, prevKvs: 0x1a },
} as const;

const noBytes = Buffer.alloc(0);
const withoutOptions = {
  read: { $case: 'requestRange', value: RangeRequest.decode(noBytes) },
  put: { $case: 'requestPut', value: PutRequest.decode(noBytes) },
  delete: { $case: 'requestDeleteRange', value: DeleteRangeRequest.decode(noBytes) },
  transaction: undefined,
} as const;

const encodedHeader = (header: Uint8Array): Field => bytesField(tags.header, header);

/** The header of a response within a transaction. */
const revisionHeader = (revision: number): Field =>
  messageField(tags.header, [numberField(tags.revision, revision)]);

const keyValues = (tag: number, versions: readonly Version[], keysOnly = false): Field[] =>
  versions.map((version) => keyValueField(tag, version, keysOnly));

/** @param before what the put replaced, if the client asks for it */
const putFields = (header: Field, before: readonly Version[]): Field[] => [
  header,
  ...keyValues(tags.put.prevKv, before),
];

/** @param before the deleted keys, if the client asks for them */
const deletionFields = (header: Field, deleted: number, before: readonly Version[]): Field[] => [
  header,
  numberField(tags.deleteRange.deleted, deleted),
  ...keyValues(tags.deleteRange.prevKvs, before),
];

const transactionFields = (
  request: TxnRequest | undefined,
  header: Field,
  { succeeded, operations }: TransactionReply,
): Field[] => {
  const requests = succeeded ? request?.success : request?.failure;
  return [
    header,
    numberField(tags.transaction.succeeded, Number(succeeded)),
    ...operations.map((reply, index) =>
      messageField(tags.transaction.responses, [responseField(requests?.[index], reply)]),
    ),
  ];
};

function responseField(operation: RequestOp | undefined, reply: OperationReply): Field {
  const request = operation?.request ?? withoutOptions[reply.operation.kind];
  const { versions } = reply;
  const header = revisionHeader(reply.revision);
  switch (request?.$case) {
    case 'requestRange': {
      const selected = select(request.value, versions);
      return messageField(tags.response.range, [
        header,
        ...keyValues(tags.range.kvs, selected.versions, selected.keysOnly),
        numberField(tags.range.more, Number(selected.more)),
        numberField(tags.range.count, selected.count),
      ]);
    }
    case 'requestPut':
      return messageField(tags.response.put, putFields(header, request.value.prevKv ? versions : []));
    case 'requestDeleteRange':
      return messageField(
        tags.response.deleteRange,
        deletionFields(header, versions.length, request.value.prevKv ? versions : []),
      );
    case 'requestTxn':
      if (reply.reply === undefined) break;
      return messageField(
        tags.response.transaction,
        transactionFields(request.value, revisionHeader(0), reply.reply),
      );
    case undefined:
  }
  throw new Error('the reply of a transaction does not belong to the request');
}

/** Encodes a PutResponse with what the put replaced. */
export const encodePutReply = (header: Uint8Array, before: readonly Version[]): Uint8Array =>
  encodeMessage(putFields(encodedHeader(header), before));

/** Encodes a DeleteRangeResponse. */
export const encodeDeletionReply = (
  header: Uint8Array,
  deleted: number,
  before: readonly Version[],
): Uint8Array => encodeMessage(deletionFields(encodedHeader(header), deleted, before));

/**
 * Encodes a TxnResponse.
 * @param request has the options of the operations; undefined if none has any
 */
export const encodeTransactionReply = (
  request: TxnRequest | undefined,
  header: Uint8Array,
  reply: TransactionReply,
): Uint8Array => encodeMessage(transactionFields(request, encodedHeader(header), reply));

/** As `encodeTransactionReply` without options, from the outcome alone. Returns undefined unless the branch taken has only puts. */
export function encodeReplyOfPuts(
  { success, failure }: Transaction,
  header: Uint8Array,
  outcome: Outcome,
): Uint8Array | undefined {
  const succeeded = Number(outcome.succeeded[0]);
  const branch = succeeded === 1 ? success : failure;
  if (branch.some(({ kind }) => kind !== 'put')) return undefined;
  const headerBytes = numberFieldBytes(outcome.revision);
  const putBytes = bytesFieldBytes(headerBytes);
  const responseBytes = bytesFieldBytes(putBytes);
  const reply = Buffer.allocUnsafe(
    bytesFieldBytes(header.length) +
      numberFieldBytes(succeeded) +
      branch.length * bytesFieldBytes(responseBytes),
  );
  let end = writeBytesField(reply, tags.header, header, 0);
  end = writeNumberField(reply, tags.transaction.succeeded, succeeded, end);
  while (end < reply.length) {
    end = writeLength(reply, tags.transaction.responses, responseBytes, end);
    end = writeLength(reply, tags.response.put, putBytes, end);
    end = writeLength(reply, tags.header, headerBytes, end);
    end = writeNumberField(reply, tags.revision, outcome.revision, end);
  }
  return reply;
}
