import type { KeyRange } from '../mvcc/key-range.js';
import type { Compare, Relation, Transaction, TransactionOperation } from '../mvcc/transaction.js';
import { NestedReader } from '../../runtime/nested-reader.js';
import {
  bytesFieldBytes,
  numberFieldBytes,
  textFieldBytes,
  varintBytes,
  writeLength,
  writeNumberField,
  writeTextField,
  writeVarint,
} from '../../runtime/protobuf.js';
import { commandTags, readSession } from './encoded-write.js';
import type { StoreCommand } from '../operation.js';

/**
 * The usual transactions by hand, because generated code takes longer for them than everything else that a replica does. It encodes and
 * decodes all others, for instance those with leases, whose ids have 64 bits.
 */

/** Tags of the messages in a Transaction. */
const tags = {
  transaction: { compare: 0x0a, success: 0x12, failure: 0x1a },
  range: { key: 0x0a, end: 0x12 },
  compare: { range: 0x0a, relation: 0x10, value: 0x3a },
  operation: { put: 0x0a, delete: 0x12, read: 0x1a, transaction: 0x22 },
  put: { key: 0x0a, value: 0x12 },
  read: { range: 0x0a, revision: 0x10 },
} as const;

/** By the number of `Compare.Relation`. */
const relations: readonly (Relation | undefined)[] = [undefined, 'equal', 'greater', 'less', 'not-equal'];

const numberTags = { version: 0x18, create: 0x20, mod: 0x28 } as const;
const numberTargets = ['version', 'create', 'mod'] as const;

const relationNumber = (relation: Relation): number => relations.indexOf(relation);

/** Encoded size of a field that is also encoded if it is empty or 0. */
const optionalBytes = (text: string | undefined): number =>
  text === undefined ? 0 : bytesFieldBytes(text.length);

/** Writes text with one code unit for each byte. */
function writeOptional(target: Buffer, tag: number, text: string | undefined, offset: number): number {
  if (text === undefined) return offset;
  return text === ''
    ? writeLength(target, tag, 0, offset)
    : writeTextField(target, tag, text, text.length, offset);
}

const rangeBytes = ({ key, end }: KeyRange): number => textFieldBytes(key.length) + optionalBytes(end);

function writeRange(target: Buffer, tag: number, range: KeyRange, offset: number): number {
  const start = writeLength(target, tag, rangeBytes(range), offset);
  const end = writeTextField(target, tags.range.key, range.key, range.key.length, start);
  return writeOptional(target, tags.range.end, range.end, end);
}

type PlainCompare = Exclude<Compare, { readonly target: 'lease' }>;

const compareBytes = (compare: PlainCompare): number =>
  bytesFieldBytes(rangeBytes(compare.range)) +
  numberFieldBytes(relationNumber(compare.relation)) +
  (compare.target === 'value' ? optionalBytes(compare.operand) : 1 + varintBytes(compare.operand));

function writeCompare(target: Buffer, compare: PlainCompare, offset: number): number {
  let end = writeLength(target, tags.transaction.compare, compareBytes(compare), offset);
  end = writeRange(target, tags.compare.range, compare.range, end);
  end = writeNumberField(target, tags.compare.relation, relationNumber(compare.relation), end);
  if (compare.target === 'value') return writeOptional(target, tags.compare.value, compare.operand, end);
  target[end] = numberTags[compare.target];
  return writeVarint(target, compare.operand, end + 1);
}

/** Size of the message in the field of an operation's kind. */
function contentBytes(operation: TransactionOperation): number {
  switch (operation.kind) {
    case 'put':
      return textFieldBytes(operation.key.length) + optionalBytes(operation.value);
    case 'delete':
      return rangeBytes(operation.range);
    case 'read': {
      const { range, revision } = operation;
      return bytesFieldBytes(rangeBytes(range)) + (revision === undefined ? 0 : 1 + varintBytes(revision));
    }
    case 'transaction':
      return transactionBytes(operation.transaction);
  }
}

function writeOperation(
  target: Buffer,
  tag: number,
  operation: TransactionOperation,
  offset: number,
): number {
  const length = contentBytes(operation);
  const start = writeLength(target, tag, bytesFieldBytes(length), offset);
  const kind = tags.operation[operation.kind];
  if (operation.kind === 'delete') return writeRange(target, kind, operation.range, start);
  const content = writeLength(target, kind, length, start);
  switch (operation.kind) {
    case 'put': {
      const { key, value } = operation;
      const end = writeTextField(target, tags.put.key, key, key.length, content);
      return writeOptional(target, tags.put.value, value, end);
    }
    case 'read': {
      const { range, revision } = operation;
      const end = writeRange(target, tags.read.range, range, content);
      if (revision === undefined) return end;
      target[end] = tags.read.revision;
      return writeVarint(target, revision, end + 1);
    }
    case 'transaction':
      return writeTransaction(target, operation.transaction, content);
  }
}

const isPlainCompare = (compare: Compare): compare is PlainCompare => compare.target !== 'lease';

function branchBytes(operations: readonly TransactionOperation[]): number {
  let bytes = 0;
  for (const operation of operations) bytes += bytesFieldBytes(bytesFieldBytes(contentBytes(operation)));
  return bytes;
}

/** Encoded size of a transaction, without its leases. */
export function transactionBytes({ compares, success, failure }: Transaction): number {
  let bytes = branchBytes(success) + branchBytes(failure);
  for (const compare of compares)
    if (isPlainCompare(compare)) bytes += bytesFieldBytes(compareBytes(compare));
  return bytes;
}

function writeTransaction(target: Buffer, transaction: Transaction, offset: number): number {
  let end = offset;
  for (const compare of transaction.compares)
    if (isPlainCompare(compare)) end = writeCompare(target, compare, end);
  for (const operation of transaction.success)
    end = writeOperation(target, tags.transaction.success, operation, end);
  for (const operation of transaction.failure)
    end = writeOperation(target, tags.transaction.failure, operation, end);
  return end;
}

/** Whether a transaction has neither leases nor numbers below 0. */
const isPlain = ({ compares, success, failure }: Transaction): boolean =>
  compares.every(
    (compare) => compare.target === 'value' || (compare.target !== 'lease' && compare.operand >= 0),
  ) &&
  success.every(isPlainOperation) &&
  failure.every(isPlainOperation);

function isPlainOperation(operation: TransactionOperation): boolean {
  switch (operation.kind) {
    case 'put':
      return operation.lease === undefined && !operation.keepsLease;
    case 'delete':
      return true;
    case 'read':
      return (operation.revision ?? 0) >= 0;
    case 'transaction':
      return isPlain(operation.transaction);
  }
}

/** Returns undefined for a transaction that only generated code encodes. */
export function encodeTransaction(transaction: Transaction): Uint8Array | undefined {
  if (!isPlain(transaction)) return undefined;
  const bytes = Buffer.allocUnsafe(transactionBytes(transaction));
  writeTransaction(bytes, transaction, 0);
  return bytes;
}

function readRange(reader: NestedReader): KeyRange | undefined {
  const key = reader.binaryString(tags.range.key);
  return key === undefined ? undefined : { key, end: reader.binaryString(tags.range.end) };
}

function readCompare(reader: NestedReader): Compare | undefined {
  const range = reader.message(tags.compare.range, readRange);
  const relation = relations[reader.number(tags.compare.relation) ?? 0];
  if (range === undefined || relation === undefined) return undefined;
  const target = numberTargets.find((candidate) => reader.isNext(numberTags[candidate]));
  if (target !== undefined) {
    const operand = reader.number(numberTags[target]);
    return operand === undefined ? undefined : { range, relation, target, operand };
  }
  const operand = reader.binaryString(tags.compare.value);
  return operand === undefined ? undefined : { range, relation, target: 'value', operand };
}

function readPut(reader: NestedReader): TransactionOperation | undefined {
  const key = reader.binaryString(tags.put.key);
  const value = reader.binaryString(tags.put.value);
  if (key === undefined) return undefined;
  return { kind: 'put', key, value, lease: undefined, keepsLease: false };
}

function readRead(reader: NestedReader): TransactionOperation | undefined {
  const range = reader.message(tags.read.range, readRange);
  if (range === undefined) return undefined;
  if (!reader.isNext(tags.read.revision)) return { kind: 'read', range, revision: undefined };
  const revision = reader.number(tags.read.revision);
  return revision === undefined ? undefined : { kind: 'read', range, revision };
}

function readOperation(reader: NestedReader): TransactionOperation | undefined {
  if (reader.isNext(tags.operation.put)) return reader.message(tags.operation.put, readPut);
  if (reader.isNext(tags.operation.read)) return reader.message(tags.operation.read, readRead);
  if (reader.isNext(tags.operation.delete)) {
    const range = reader.message(tags.operation.delete, readRange);
    return range && { kind: 'delete', range };
  }
  const transaction = reader.message(tags.operation.transaction, readTransaction);
  return transaction && { kind: 'transaction', transaction };
}

function readTransaction(reader: NestedReader): Transaction | undefined {
  const compares = reader.list(tags.transaction.compare, readCompare);
  const success = compares && reader.list(tags.transaction.success, readOperation);
  const failure = success && reader.list(tags.transaction.failure, readOperation);
  return failure && { compares, success, failure };
}

/**
 * Decodes a log entry if it is a transaction with the usual fields in order. Returns undefined for any other, also for one with
 * leases, which `decodeCommand` decodes.
 * @param isAbridged cuts each key and value after its first byte, which is enough to check them
 */
export function decodeTransaction(
  command: Uint8Array,
  isAbridged = false,
): Extract<StoreCommand, { readonly kind: 'store-write' }> | undefined {
  const reader = new NestedReader(command, isAbridged);
  const session = readSession(reader, commandTags.session);
  if (session === undefined) return undefined;
  const transaction = reader.message(commandTags.transaction, readTransaction);
  if (transaction === undefined || !reader.isAtEnd) return undefined;
  return { kind: 'store-write', session, operation: { kind: 'transaction', transaction } };
}
