import type { KeyRange } from '../../state/mvcc/key-range.js';
import type { Compare, Transaction, TransactionOperation } from '../../state/mvcc/transaction.js';
import { NestedReader } from '../../runtime/nested-reader.js';
import { operationLimit } from './transaction-check.js';

/** Tags of the messages in a TxnRequest. */
const tags = {
  transaction: { compare: 0x0a, success: 0x12, failure: 0x1a },
  compare: { result: 0x08, target: 0x10, key: 0x1a, version: 0x20, create: 0x28, mod: 0x30, value: 0x3a },
  operation: { range: 0x0a, put: 0x12, deleteRange: 0x1a },
  range: { key: 0x0a, rangeEnd: 0x12 },
  put: { key: 0x0a, value: 0x12, lease: 0x18 },
} as const;

/** By the numbers of `CompareResult` and `CompareTarget`. */
const relations = ['equal', 'greater', 'less', 'not-equal'] as const;
const targets = ['version', 'create', 'mod', 'value'] as const;

/** An empty field means the same as none. */
function readKey(reader: NestedReader, tag: number): string | undefined {
  const key = reader.binaryString(tag);
  return key === '' ? undefined : key;
}

function readCompare(reader: NestedReader): Compare | undefined {
  const relation = relations[reader.number(tags.compare.result) ?? relations.length];
  const target = targets[reader.number(tags.compare.target) ?? targets.length];
  const key = readKey(reader, tags.compare.key);
  if (relation === undefined || target === undefined || key === undefined) return undefined;
  const range = { key, end: undefined };
  if (target === 'value')
    return { range, relation, target, operand: reader.binaryString(tags.compare.value) ?? '' };
  const operand = reader.number(tags.compare[target]);
  return operand === undefined ? undefined : { range, relation, target, operand };
}

function readRange(reader: NestedReader): KeyRange | undefined {
  const key = readKey(reader, tags.range.key);
  return key === undefined ? undefined : { key, end: readKey(reader, tags.range.rangeEnd) };
}

function readPut(reader: NestedReader): TransactionOperation | undefined {
  const key = readKey(reader, tags.put.key);
  const value = reader.binaryString(tags.put.value) ?? '';
  const lease = reader.number(tags.put.lease);
  if (key === undefined || lease === undefined) return undefined;
  return { kind: 'put', key, value, lease: lease === 0 ? undefined : String(lease), keepsLease: false };
}

function readOperation(reader: NestedReader): TransactionOperation | undefined {
  if (reader.isNext(tags.operation.put)) return reader.message(tags.operation.put, readPut);
  const isRead = reader.isNext(tags.operation.range);
  const range = reader.message(isRead ? tags.operation.range : tags.operation.deleteRange, readRange);
  if (range === undefined) return undefined;
  return isRead ? { kind: 'read', range, revision: undefined } : { kind: 'delete', range };
}

/**
 * Decodes a TxnRequest whose operations are valid and have no options, as those of a compare-and-swap. Returns undefined for any other,
 * which generated code decodes.
 */
export function readTransactionRequest(message: Buffer): Transaction | undefined {
  const reader = new NestedReader(message);
  const compares = reader.list(tags.transaction.compare, readCompare);
  const success = compares && reader.list(tags.transaction.success, readOperation);
  const failure = success && reader.list(tags.transaction.failure, readOperation);
  if (compares === undefined || success === undefined || failure === undefined || !reader.isAtEnd)
    return undefined;
  const count = Math.max(compares.length, success.length, failure.length);
  // Without any operation, a request counts as serializable.
  return count > operationLimit || success.length + failure.length === 0
    ? undefined
    : { compares, success, failure };
}
