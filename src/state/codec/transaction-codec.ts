import { tagsOf, Writer, type Reader } from '../../runtime/protobuf.js';
import type { KeyRange } from '../mvcc/key-range.js';
import type { Compare, Relation, Transaction, TransactionOperation } from '../mvcc/transaction.js';

const transactionTags = tagsOf('synod.kv.v1.Transaction', { compares: 1, success: 2, failure: 3 });
const rangeTags = tagsOf('synod.kv.v1.KeyRange', { key: 1, end: 2 });
const compareTags = tagsOf('synod.kv.v1.Compare', {
  range: 1,
  relation: 2,
  version: 3,
  createRevision: 4,
  modRevision: 5,
  lease: 6,
  value: 7,
});
const operationTags = tagsOf('synod.kv.v1.TransactionOperation', {
  put: 1,
  delete: 2,
  read: 3,
  transaction: 4,
});
const putTags = tagsOf('synod.kv.v1.PutBytes', { key: 1, value: 2, lease: 3, keepLease: 4 });
const readTags = tagsOf('synod.kv.v1.ReadRange', { range: 1, revision: 2 });

/** In the order of their tags. */
const numberTargets = ['version', 'create', 'mod'] as const;
const operandTags = { ...compareTags, create: compareTags.createRevision, mod: compareTags.modRevision };

/** The relations by their numbers in `Compare.Relation`. */
export const relations: readonly (Relation | undefined)[] = [
  undefined,
  'equal',
  'greater',
  'less',
  'not-equal',
];

const writeRange = (writer: Writer, tag: number, { key, end }: KeyRange): Writer =>
  writer.begin(tag).binaryString(rangeTags.key, key).optionalBinaryString(rangeTags.end, end).end();

function writeCompare(writer: Writer, compare: Compare): Writer {
  writeRange(writer, compareTags.range, compare.range);
  writer.number(compareTags.relation, relations.indexOf(compare.relation));
  return compare.target === 'value'
    ? writer.optionalBinaryString(compareTags.value, compare.operand)
    : writer.optionalNumber(operandTags[compare.target], compare.operand);
}

function writeOperation(writer: Writer, operation: TransactionOperation): Writer {
  switch (operation.kind) {
    case 'put':
      writer.begin(operationTags.put).binaryString(putTags.key, operation.key);
      if (typeof operation.value === 'object') writer.bytes(putTags.value, operation.value);
      else writer.optionalBinaryString(putTags.value, operation.value);
      if (operation.keepsLease) return writer.number(putTags.keepLease, 1).end();
      return writer.optionalNumber(putTags.lease, operation.lease).end();
    case 'delete':
      return writeRange(writer, operationTags.delete, operation.range);
    case 'read':
      writeRange(writer.begin(operationTags.read), readTags.range, operation.range);
      return writer.optionalNumber(readTags.revision, operation.revision).end();
    case 'transaction':
      return writeTransaction(writer.begin(operationTags.transaction), operation.transaction).end();
  }
}

function writeTransaction(writer: Writer, { compares, success, failure }: Transaction): Writer {
  for (const compare of compares) writeCompare(writer.begin(transactionTags.compares), compare).end();
  for (const operation of success) writeOperation(writer.begin(transactionTags.success), operation).end();
  for (const operation of failure) writeOperation(writer.begin(transactionTags.failure), operation).end();
  return writer;
}

export const encodeTransaction = Writer.encoder(writeTransaction);

const readRange = (reader: Reader): KeyRange => ({
  key: reader.binaryString(rangeTags.key) ?? '',
  end: reader.binaryString(rangeTags.end),
});

function readCompare(reader: Reader): Compare {
  const range = reader.message(compareTags.range, readRange);
  const relation = relations[reader.number(compareTags.relation)] ?? reader.reject('equal');
  const tag = reader.nextTag;
  const target = numberTargets[tag - compareTags.version];
  if (target !== undefined) return { range, relation, target, operand: reader.number(tag) };
  const lease = reader.decimal(compareTags.lease);
  if (lease !== undefined) return { range, relation, target: 'lease', operand: lease };
  const operand = reader.binaryString(compareTags.value) ?? reader.reject('');
  return { range, relation, target: 'value', operand };
}

function readOperation(reader: Reader): TransactionOperation {
  if (reader.enterLast(operationTags.put)) {
    const key = reader.binaryString(putTags.key) ?? '';
    const value = reader.optionalBytes(putTags.value);
    const lease = reader.decimal(putTags.lease);
    const keepsLease = lease === undefined && reader.isNext(putTags.keepLease);
    if (keepsLease) reader.number(putTags.keepLease);
    return { kind: 'put', key, value, lease, keepsLease };
  }
  if (reader.enterLast(operationTags.read)) {
    const range = reader.message(readTags.range, readRange);
    const revision = reader.isNext(readTags.revision) ? reader.number(readTags.revision) : undefined;
    return { kind: 'read', range, revision };
  }
  if (reader.enterLast(operationTags.delete)) return { kind: 'delete', range: readRange(reader) };
  return { kind: 'transaction', transaction: reader.message(operationTags.transaction, readTransaction) };
}

export const readTransaction = (reader: Reader): Transaction => ({
  compares: reader.list(transactionTags.compares, readCompare),
  success: reader.list(transactionTags.success, readOperation),
  failure: reader.list(transactionTags.failure, readOperation),
});
