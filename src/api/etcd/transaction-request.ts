import { defaultRequestLimits } from '../../state/limits.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import type { Compare, Transaction, TransactionOperation } from '../../state/mvcc/transaction.js';
import { Reader, tagsOf } from '../../runtime/protobuf.js';

const transactionTags = tagsOf('etcdserverpb.TxnRequest', { compare: 1, success: 2, failure: 3 });
const compareTags = tagsOf('etcdserverpb.Compare', {
  result: 1,
  target: 2,
  key: 3,
  version: 4,
  createRevision: 5,
  modRevision: 6,
  value: 7,
});
const operationTags = tagsOf('etcdserverpb.RequestOp', {
  requestRange: 1,
  requestPut: 2,
  requestDeleteRange: 3,
});
const rangeTags = tagsOf(['etcdserverpb.RangeRequest', 'etcdserverpb.DeleteRangeRequest'], {
  key: 1,
  rangeEnd: 2,
});
const putTags = tagsOf('etcdserverpb.PutRequest', { key: 1, value: 2, lease: 3 });

const operandTags = { ...compareTags, create: compareTags.createRevision, mod: compareTags.modRevision };

/** By the numbers of `CompareResult` and `CompareTarget`. */
const relations = ['equal', 'greater', 'less', 'not-equal'] as const;
const targets = ['version', 'create', 'mod', 'value'] as const;

/** An empty field means the same as a missing one. */
function readBound(reader: Reader, tag: number): string | undefined {
  const key = reader.binaryString(tag);
  return key === '' ? undefined : key;
}

const readKey = (reader: Reader, tag: number): string => readBound(reader, tag) ?? reader.reject('');

function readCompare(reader: Reader): Compare {
  const relation = relations[reader.number(compareTags.result)] ?? reader.reject('equal');
  const target = targets[reader.number(compareTags.target)] ?? reader.reject('value');
  const range = { key: readKey(reader, compareTags.key), end: undefined };
  return target === 'value'
    ? { range, relation, target, operand: reader.binaryString(compareTags.value) ?? '' }
    : { range, relation, target, operand: reader.number(operandTags[target]) };
}

const readRange = (reader: Reader): KeyRange => ({
  key: readKey(reader, rangeTags.key),
  end: readBound(reader, rangeTags.rangeEnd),
});

function readPut(reader: Reader): TransactionOperation {
  const key = readKey(reader, putTags.key);
  const value = reader.bytes(putTags.value);
  const lease = reader.decimal(putTags.lease);
  return { kind: 'put', key, value, lease: lease === '0' ? undefined : lease, keepsLease: false };
}

/** Decodes a valid PutRequest without options as a transaction. Returns undefined for any other. */
export function readPutTransaction(message: Buffer): Transaction | undefined {
  const reader = new Reader(message);
  return reader.complete({ compares: [], success: [readPut(reader)], failure: [] });
}

function readOperation(reader: Reader): TransactionOperation {
  if (reader.enterLast(operationTags.requestPut)) return readPut(reader);
  return reader.enterLast(operationTags.requestRange)
    ? { kind: 'read', range: readRange(reader), revision: undefined }
    : { kind: 'delete', range: reader.message(operationTags.requestDeleteRange, readRange) };
}

/**
 * Decodes a TxnRequest whose operations are valid and have no options, as those of a compare-and-swap. Returns undefined for any other,
 * which generated code decodes.
 */
export function readTransactionRequest(
  message: Buffer,
  operationLimit = defaultRequestLimits.operations,
): Transaction | undefined {
  const reader = new Reader(message);
  const compares = reader.list(transactionTags.compare, readCompare);
  const success = reader.list(transactionTags.success, readOperation);
  const failure = reader.list(transactionTags.failure, readOperation);
  const count = Math.max(compares.length, success.length, failure.length);
  // Without any operation, a request counts as serializable.
  return count > operationLimit || success.length + failure.length === 0
    ? undefined
    : reader.complete({ compares, success, failure });
}
