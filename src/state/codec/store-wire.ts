import {
  CompactOperation,
  Compare_Relation as RelationMessage,
  GrantLeaseOperation,
  RevokeLeaseOperation,
  Transaction as TransactionMessage,
  type Command as CommandMessage,
  type Compare as CompareMessage,
  type KeyRange as KeyRangeMessage,
  type TransactionOperation as OperationMessage,
} from '../../../gen/synod/kv/v1/command.js';
import type { KeyRange } from '../mvcc/key-range.js';
import type { StoreOperation } from '../mvcc/operation.js';
import type { Compare, Relation, Transaction, TransactionOperation } from '../mvcc/transaction.js';
import { fromBinaryString, toBinaryString } from '../../runtime/bytes.js';
import type { EncodedStoreOperation } from './encoded-write.js';
import type { LeaseCommand, Session, StoreCommand } from '../operation.js';
import { encodeTransaction } from './transaction-codec.js';

type Kind = CommandMessage['kind'];

const rangeToWire = ({ key, end }: KeyRange): KeyRangeMessage => ({
  key: fromBinaryString(key),
  end: end === undefined ? undefined : fromBinaryString(end),
});

function rangeFromWire(message: KeyRangeMessage | undefined): KeyRange {
  if (message === undefined) throw new Error('the log holds an operation without keys');
  return { key: toBinaryString(message.key), end: message.end && toBinaryString(message.end) };
}

const relations = {
  equal: RelationMessage.EQUAL,
  greater: RelationMessage.GREATER,
  less: RelationMessage.LESS,
  'not-equal': RelationMessage.NOT_EQUAL,
} as const;

function relationFromWire(message: RelationMessage): Relation {
  switch (message) {
    case RelationMessage.EQUAL:
      return 'equal';
    case RelationMessage.GREATER:
      return 'greater';
    case RelationMessage.LESS:
      return 'less';
    case RelationMessage.NOT_EQUAL:
      return 'not-equal';
    default:
      throw new Error('the log holds a compare of an unknown kind');
  }
}

function operandToWire(compare: Compare): CompareMessage['operand'] {
  switch (compare.target) {
    case 'version':
      return { $case: 'version', value: compare.operand };
    case 'create':
      return { $case: 'createRevision', value: compare.operand };
    case 'mod':
      return { $case: 'modRevision', value: compare.operand };
    case 'lease':
      return { $case: 'lease', value: compare.operand };
    case 'value':
      return { $case: 'value', value: fromBinaryString(compare.operand) };
  }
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

function operationToWire(operation: TransactionOperation): OperationMessage {
  switch (operation.kind) {
    case 'put': {
      const { key, value, lease, keepsLease } = operation;
      return {
        kind: {
          $case: 'put',
          value: {
            key: fromBinaryString(key),
            value: value === undefined ? undefined : fromBinaryString(value),
            leaseChange: keepsLease
              ? { $case: 'keepLease', value: true }
              : lease === undefined
                ? undefined
                : { $case: 'lease', value: lease },
          },
        },
      };
    }
    case 'delete':
      return { kind: { $case: 'delete', value: rangeToWire(operation.range) } };
    case 'read': {
      const { range, revision } = operation;
      return { kind: { $case: 'read', value: { range: rangeToWire(range), revision } } };
    }
    case 'transaction':
      return { kind: { $case: 'transaction', value: transactionToWire(operation.transaction) } };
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

const transactionToWire = ({ compares, success, failure }: Transaction): TransactionMessage => ({
  compares: compares.map((compare) => ({
    range: rangeToWire(compare.range),
    relation: relations[compare.relation],
    operand: operandToWire(compare),
  })),
  success: success.map(operationToWire),
  failure: failure.map(operationToWire),
});

/** Encodes any transaction by generated code. */
export const encodeGenerically = (transaction: Transaction): Uint8Array =>
  TransactionMessage.encode(transactionToWire(transaction)).finish();

const transactionFromWire = ({ compares, success, failure }: TransactionMessage): Transaction => ({
  compares: compares.map(compareFromWire),
  success: success.map(operationFromWire),
  failure: failure.map(operationFromWire),
});

/** Encodes the arguments of an operation, which `encodeWriteCommand` completes with a session. */
export function encodeStoreOperation(operation: StoreOperation): EncodedStoreOperation {
  const { kind } = operation;
  switch (kind) {
    case 'transaction': {
      const { transaction } = operation;
      return { kind, fields: encodeTransaction(transaction) ?? encodeGenerically(transaction) };
    }
    case 'compact':
      return { kind, fields: CompactOperation.encode(operation).finish() };
    case 'grant-lease':
      return { kind, fields: GrantLeaseOperation.encode(operation).finish() };
    case 'revoke-lease':
      return { kind, fields: RevokeLeaseOperation.encode(operation).finish() };
  }
}

/** Encodes the known fields only. A later version could otherwise apply fields that this one ignores. */
export function leaseCommandToWire(command: LeaseCommand): CommandMessage {
  switch (command.kind) {
    case 'renew-leases':
      return {
        session: undefined,
        requestId: '',
        kind: { $case: 'renewLeases', value: { ids: [...command.ids] } },
      };
    case 'expire-lease': {
      const { id, renewal } = command;
      return { session: undefined, requestId: '', kind: { $case: 'expireLease', value: { id, renewal } } };
    }
  }
}

/** Returns undefined for the commands of earlier state versions. */
export function storeCommandFromWire(kind: Kind, session: () => Session): StoreCommand | undefined {
  const write = (operation: StoreOperation): StoreCommand => ({
    kind: 'store-write',
    session: session(),
    operation,
  });
  switch (kind?.$case) {
    case 'transaction':
      return write({ kind: 'transaction', transaction: transactionFromWire(kind.value) });
    case 'compact':
      return write({ kind: 'compact', revision: kind.value.revision });
    case 'grantLease':
      return write({ kind: 'grant-lease', ...kind.value });
    case 'revokeLease':
      return write({ kind: 'revoke-lease', id: kind.value.id });
    case 'renewLeases':
      return { kind: 'renew-leases', ids: kind.value.ids };
    case 'expireLease':
      return { kind: 'expire-lease', ...kind.value };
    default:
      return undefined;
  }
}
