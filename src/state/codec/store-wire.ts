import {
  CompactOperation,
  GrantLeaseOperation,
  RevokeLeaseOperation,
  Command as CommandMessage,
  type Transaction as TransactionMessage,
  type Compare as CompareMessage,
  type KeyRange as KeyRangeMessage,
  type TransactionOperation as OperationMessage,
} from '../../../gen/synod/kv/v1/command.js';
import { toBinaryString } from '../../runtime/bytes.js';
import type { KeyRange } from '../mvcc/key-range.js';
import type { Compare, Relation, Transaction, TransactionOperation } from '../mvcc/transaction.js';
import type { SessionOperation } from '../operation.js';
import { relations, encodeTransaction } from './transaction-codec.js';
import { authChangeFromWire, authChangeToWire } from './administration-wire.js';
import type { EncodedStoreOperation } from './encoded-write.js';
import { quotaChangeFromWire, quotaChangeToWire } from './quota-wire.js';

type Kind = CommandMessage['kind'];

function rangeFromWire(message: KeyRangeMessage | undefined): KeyRange {
  if (message === undefined) throw new Error('the log holds an operation without keys');
  return { key: toBinaryString(message.key), end: message.end && toBinaryString(message.end) };
}

function relationFromWire(number: number): Relation {
  const relation = relations[number];
  if (relation === undefined) throw new Error('the log holds a compare of an unknown kind');
  return relation;
}

function compareFromWire({ range, relation, operand }: CompareMessage): Compare {
  const common = { range: rangeFromWire(range), relation: relationFromWire(relation) };
  switch (operand?.$case) {
    case 'version':
      return { ...common, target: 'version', operand: operand.value };
    case 'createRevision':
      return { ...common, target: 'create', operand: operand.value };
    case 'modRevision':
      return { ...common, target: 'mod', operand: operand.value };
    case 'lease':
      return { ...common, target: 'lease', operand: operand.value };
    case 'value':
      return { ...common, target: 'value', operand: toBinaryString(operand.value) };
    case undefined:
      throw new Error('the log holds a compare of an unknown kind');
  }
}

function operationFromWire({ kind }: OperationMessage): TransactionOperation {
  switch (kind?.$case) {
    case 'put': {
      const { key, value, leaseChange } = kind.value;
      return {
        kind: 'put',
        key: toBinaryString(key),
        value: value && toBinaryString(value),
        lease: leaseChange?.$case === 'lease' ? leaseChange.value : undefined,
        keepsLease: leaseChange?.$case === 'keepLease',
      };
    }
    case 'delete':
      return { kind: 'delete', range: rangeFromWire(kind.value) };
    case 'read':
      return { kind: 'read', range: rangeFromWire(kind.value.range), revision: kind.value.revision };
    case 'transaction':
      return { kind: 'transaction', transaction: transactionFromWire(kind.value) };
    case undefined:
      throw new Error('the log holds a transaction with an operation of an unknown kind');
  }
}

const transactionFromWire = ({ compares, success, failure }: TransactionMessage): Transaction => ({
  compares: compares.map(compareFromWire),
  success: success.map(operationFromWire),
  failure: failure.map(operationFromWire),
});

/** Encodes a command that has no other field. */
export const encodeKind = (kind: Kind): Uint8Array =>
  CommandMessage.encode({
    session: undefined,
    batchSession: undefined,
    requestId: '',
    issuer: undefined,
    kind,
  }).finish();

/** Encodes the arguments of an operation, which `encodeWriteCommand` completes with a session. */
export function encodeStoreOperation(operation: SessionOperation): EncodedStoreOperation {
  const { kind } = operation;
  switch (kind) {
    case 'transaction':
      return { kind, fields: encodeTransaction(operation.transaction) };
    case 'compact':
      return { kind, fields: CompactOperation.encode(operation).finish() };
    case 'grant-lease':
      return { kind, fields: GrantLeaseOperation.encode(operation).finish() };
    case 'revoke-lease':
      return { kind, fields: RevokeLeaseOperation.encode(operation).finish() };
    case 'change-quota':
      return {
        kind,
        fields: encodeKind({ $case: 'changeQuota', value: quotaChangeToWire(operation.change) }),
      };
    case 'change-auth':
      return { kind, fields: encodeKind({ $case: 'changeAuth', value: authChangeToWire(operation.change) }) };
  }
}

/** Returns undefined for any other kind of command. */
export function storeOperationFromWire(kind: Kind): SessionOperation | undefined {
  switch (kind?.$case) {
    case 'transaction':
      return { kind: 'transaction', transaction: transactionFromWire(kind.value) };
    case 'compact':
      return { kind: 'compact', revision: kind.value.revision };
    case 'grantLease':
      return { kind: 'grant-lease', ...kind.value };
    case 'revokeLease':
      return { kind: 'revoke-lease', id: kind.value.id };
    case 'changeQuota':
      return { kind: 'change-quota', change: quotaChangeFromWire(kind.value) };
    case 'changeAuth':
      return { kind: 'change-auth', change: authChangeFromWire(kind.value) };
    default:
      return undefined;
  }
}
