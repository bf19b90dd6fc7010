import type { Bytes, Comparison, Condition, Keys, Step, Transaction } from '../../client/store/requests.js';
import { oneKey, withPrefix, type KeyRange } from '../../state/mvcc/key-range.js';
import type {
  Compare,
  Transaction as StoreTransaction,
  TransactionOperation,
} from '../../state/mvcc/transaction.js';
import { toBinaryString } from '../../runtime/bytes.js';

/** Translates the requests of clients for the `ReferenceStore`. */

export const binary = (bytes: Bytes): string =>
  toBinaryString(typeof bytes === 'string' ? Buffer.from(bytes) : bytes);

export function rangeOf(keys: Keys): KeyRange {
  if (typeof keys === 'string') return oneKey(binary(keys));
  if (!('prefix' in keys)) return { key: binary(keys.from), end: binary(keys.to) };
  return { key: binary(keys.from ?? keys.prefix), end: withPrefix(binary(keys.prefix)).end };
}

const relations = { '=': 'equal', '!=': 'not-equal', '<': 'less', '>': 'greater' } as const;

function compareOf(condition: Condition | Comparison): Compare {
  const range = rangeOf(condition.key);
  if ('exists' in condition)
    return { range, relation: condition.exists ? 'greater' : 'equal', target: 'version', operand: 0 };
  const { operator = '=' }: Comparison = condition;
  const relation = relations[operator];
  if ('value' in condition) return { range, relation, target: 'value', operand: binary(condition.value) };
  if ('revision' in condition) return { range, relation, target: 'mod', operand: condition.revision };
  return 'createRevision' in condition
    ? { range, relation, target: 'create', operand: condition.createRevision }
    : { range, relation, target: 'version', operand: condition.version };
}

function operationOf(step: Step): TransactionOperation {
  if ('delete' in step) return { kind: 'delete', range: rangeOf(step.delete) };
  if ('get' in step) return { kind: 'read', range: rangeOf(step.get), revision: undefined };
  return {
    kind: 'put',
    key: binary(step.binaryKey ?? step.put),
    value: binary(step.value),
    lease: step.leaseId ?? undefined,
    keepsLease: step.ifLeased === 'keep',
  };
}

export const transactionOf = (transaction: Transaction): StoreTransaction => ({
  compares: (transaction.if ?? []).map(compareOf),
  success: transaction.then.map(operationOf),
  failure: (transaction.else ?? []).map(operationOf),
});
