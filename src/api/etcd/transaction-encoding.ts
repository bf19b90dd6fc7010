import type { RequestOp, TxnRequest } from '../../../gen/etcdserverpb/rpc.js';
import type { OperationReply, Outcome, Transaction, TransactionReply } from '../../state/mvcc/transaction.js';
import type { Version } from '../../state/mvcc/version.js';
import { tagsOf, Writer } from '../../runtime/protobuf.js';
import { headerTags } from './header.js';
import type { Selected } from '../call/range-reply.js';
import { select } from './range.js';
import { putTags, rangeTags, writeKeyValue } from './range-encoding.js';

export const transactionTags = tagsOf('etcdserverpb.TxnResponse', { header: 1, succeeded: 2, responses: 3 });
export const responseTags = tagsOf('etcdserverpb.ResponseOp', {
  responseRange: 1,
  responsePut: 2,
  responseDeleteRange: 3,
  responseTxn: 4,
});
export const deletionTags = tagsOf('etcdserverpb.DeleteRangeResponse', { header: 1, deleted: 2, prevKvs: 3 });

/** Begins a response within a transaction, whose header has only a revision. */
const beginResponse = (writer: Writer, tag: number, headerTag: number, revision: number): Writer =>
  writer.begin(tag).begin(headerTag).number(headerTags.revision, revision).end();

function writeKeyValues(writer: Writer, tag: number, versions: readonly Version[], keysOnly = false): Writer {
  for (const version of versions) writeKeyValue(writer, tag, version, keysOnly);
  return writer;
}

export const selectAll = (versions: readonly Version[]): Selected => ({
  versions,
  more: false,
  count: versions.length,
  keysOnly: false,
});

/** @param request has the options of the operation; undefined if it has none */
function writeResponse(writer: Writer, request: RequestOp['request'], reply: OperationReply): Writer {
  const { operation, versions, revision } = reply;
  const hasPrevious = request !== undefined && 'prevKv' in request.value && request.value.prevKv;
  switch (operation.kind) {
    case 'read': {
      const selected =
        request?.$case === 'requestRange' ? select(request.value, versions) : selectAll(versions);
      beginResponse(writer, responseTags.responseRange, rangeTags.header, revision);
      writeKeyValues(writer, rangeTags.kvs, selected.versions, selected.keysOnly);
      return writer
        .number(rangeTags.more, Number(selected.more))
        .number(rangeTags.count, selected.count)
        .end();
    }
    case 'put':
      beginResponse(writer, responseTags.responsePut, putTags.header, revision);
      if (hasPrevious) writeKeyValues(writer, putTags.prevKv, versions);
      return writer.end();
    case 'delete':
      beginResponse(writer, responseTags.responseDeleteRange, deletionTags.header, revision);
      writer.number(deletionTags.deleted, versions.length);
      if (hasPrevious) writeKeyValues(writer, deletionTags.prevKvs, versions);
      return writer.end();
    case 'transaction':
      if (request?.$case !== 'requestTxn' || reply.reply === undefined)
        throw new Error('the transaction response does not match the request');
      beginResponse(writer, responseTags.responseTxn, transactionTags.header, 0);
      return writeResponses(writer, request.value, reply.reply).end();
  }
}

/** Writes the fields of a TxnResponse that follow its header. */
function writeResponses(writer: Writer, request: TxnRequest | undefined, reply: TransactionReply): Writer {
  const requests = reply.succeeded ? request?.success : request?.failure;
  writer.number(transactionTags.succeeded, Number(reply.succeeded));
  let index = 0;
  for (const operation of reply.operations)
    writeResponse(writer.begin(transactionTags.responses), requests?.[index++]?.request, operation).end();
  return writer;
}

/** Encodes a DeleteRangeResponse without the deleted keys. */
export const encodeDeletionReply: (header: Uint8Array, deleted: number) => Uint8Array = Writer.encoder(
  (writer, header, deleted) =>
    writer.bytes(deletionTags.header, header).number(deletionTags.deleted, deleted),
);

/** Encodes a TxnResponse. `request` has the options of the operations, and is undefined if none has any. */
export const encodeTransactionReply: (
  request: TxnRequest | undefined,
  header: Uint8Array,
  reply: TransactionReply,
) => Uint8Array = Writer.encoder((writer, request, header, reply) =>
  writeResponses(writer.bytes(transactionTags.header, header), request, reply),
);

const encodePuts = Writer.encoder((writer, header: Uint8Array, outcome: Outcome, count: number) => {
  writer
    .bytes(transactionTags.header, header)
    .number(transactionTags.succeeded, Number(outcome.succeeded[0]));
  for (let index = 0; index < count; index += 1) {
    writer.begin(transactionTags.responses);
    beginResponse(writer, responseTags.responsePut, putTags.header, outcome.revision).end().end();
  }
});

/** As `encodeTransactionReply`, for a transaction that `isLoneDeletion` and asks for no previous values. */
export const encodeReplyOfDeletion: (header: Uint8Array, outcome: Outcome) => Uint8Array = Writer.encoder(
  (writer, header, { succeeded: [isSuccess], revision, changes }) => {
    writer.bytes(transactionTags.header, header).number(transactionTags.succeeded, Number(isSuccess));
    if (isSuccess !== true) return;
    writer.begin(transactionTags.responses);
    beginResponse(writer, responseTags.responseDeleteRange, deletionTags.header, revision);
    writer.number(deletionTags.deleted, changes).end().end();
  },
);

/** As `encodeTransactionReply` without options, from the outcome alone. Returns undefined unless the branch taken has only puts. */
export function encodeReplyOfPuts(
  { success, failure }: Transaction,
  header: Uint8Array,
  outcome: Outcome,
): Uint8Array | undefined {
  const branch = outcome.succeeded[0] === true ? success : failure;
  return branch.every(({ kind }) => kind === 'put') ? encodePuts(header, outcome, branch.length) : undefined;
}
