import type { RequestOp, TxnRequest } from '../../../gen/etcdserverpb/rpc.js';
import { Writer } from '../../runtime/protobuf.js';
import type { TimeSlices } from '../../runtime/time-slices.js';
import type { OperationReply, TransactionReply } from '../../state/mvcc/transaction.js';
import { headerTags } from './header.js';
import { encodePut, encodeRange, putTags, withKeyValues, type EncodedReply } from './range-encoding.js';
import { Selection } from './range.js';
import {
  deletionTags,
  encodeDeletionReply,
  responseTags,
  selectAll,
  transactionTags,
} from './transaction-encoding.js';

const encodeHeader = Writer.encoder((writer, revision: number) =>
  writer.number(headerTags.revision, revision),
);
const encodePrefix = Writer.encoder((writer, tag: number, length: number) => writer.prefix(tag, length));
const encodeOutcome = Writer.encoder((writer, header: Uint8Array, succeeded: boolean) =>
  writer.bytes(transactionTags.header, header).number(transactionTags.succeeded, Number(succeeded)),
);

function joined(first: Uint8Array, rest: readonly EncodedReply[]): EncodedReply {
  function* parts(): Generator<Uint8Array> {
    yield first;
    for (const each of rest) yield* each.parts;
  }
  return { length: rest.reduce((sum, { length }) => sum + length, first.length), parts: parts() };
}

const asField = (tag: number, message: EncodedReply): EncodedReply =>
  joined(encodePrefix(tag, message.length), [message]);

/** Encodes a ResponseOp. `request` has the options of the operation, and is undefined if it has none. */
async function encodeOperation(
  request: RequestOp['request'],
  reply: OperationReply,
  slices: TimeSlices,
): Promise<EncodedReply> {
  const { operation, versions } = reply;
  const header = encodeHeader(reply.revision);
  const previous = selectAll(
    request !== undefined && 'prevKv' in request.value && request.value.prevKv ? versions : [],
  );
  switch (operation.kind) {
    case 'read': {
      const selection = request?.$case === 'requestRange' ? new Selection(request.value) : undefined;
      if (selection !== undefined) await slices.forEach(versions, (version) => selection.add(version));
      const selected = selection?.finish() ?? selectAll(versions);
      return asField(responseTags.responseRange, await encodeRange({ ...selected, header }, slices));
    }
    case 'put':
      return asField(
        responseTags.responsePut,
        await withKeyValues(encodePut(header), putTags.prevKv, previous, slices),
      );
    case 'delete': {
      const rest = encodeDeletionReply(header, versions.length);
      return asField(
        responseTags.responseDeleteRange,
        await withKeyValues(rest, deletionTags.prevKvs, previous, slices),
      );
    }
    case 'transaction':
      if (request?.$case !== 'requestTxn' || reply.reply === undefined)
        throw new Error('the transaction response does not match the request');
      return asField(
        responseTags.responseTxn,
        await encodeLongTransaction(request.value, encodeHeader(0), reply.reply, slices),
      );
  }
}

/** As `encodeTransactionReply`, for a response of any length. It is measured in slices, and encoded as the client reads it. */
export async function encodeLongTransaction(
  request: TxnRequest | undefined,
  header: Uint8Array,
  { succeeded, operations }: TransactionReply,
  slices: TimeSlices,
): Promise<EncodedReply> {
  const requests = succeeded ? request?.success : request?.failure;
  const responses: EncodedReply[] = [];
  for (const [index, reply] of operations.entries()) {
    responses.push(
      asField(transactionTags.responses, await encodeOperation(requests?.[index]?.request, reply, slices)),
    );
    if (slices.isOver()) await slices.pause();
  }
  return joined(encodeOutcome(header, succeeded), responses);
}
