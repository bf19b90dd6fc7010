import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type Compare as CompareMessage,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from '../../../gen/etcdserverpb/rpc.js';
import type { KeyRange } from '../../state/mvcc/key-range.js';
import type {
  Compare,
  PutOperation,
  Relation,
  Transaction,
  TransactionOperation,
} from '../../state/mvcc/transaction.js';
import { toBinaryString } from '../../runtime/bytes.js';
import { requestErrors } from './errors.js';
import { rangeOf } from './range.js';

const relations = new Map<CompareResult, Relation>([
  [CompareResult.EQUAL, 'equal'],
  [CompareResult.GREATER, 'greater'],
  [CompareResult.LESS, 'less'],
  [CompareResult.NOT_EQUAL, 'not-equal'],
]);

/**
 * Converts a number of 64 bits. The store has no revisions and versions beyond the exact numbers, so the nearest one compares like the
 * original.
 */
export const nearestExact = (value: bigint): number =>
  Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(value)));

/** A number that is not given is 0. */
const operandOf = (
  { targetUnion }: CompareMessage,
  $case: 'version' | 'createRevision' | 'modRevision' | 'lease',
): bigint => (targetUnion?.$case === $case ? targetUnion.value : 0n);

function compareOf(message: CompareMessage): Compare {
  const range = rangeOf(message);
  const relation = relations.get(message.result);
  if (relation === undefined) throw requestErrors.invalidCompare();
  switch (message.target) {
    case CompareTarget.VERSION:
      return { range, relation, target: 'version', operand: nearestExact(operandOf(message, 'version')) };
    case CompareTarget.CREATE:
      return {
        range,
        relation,
        target: 'create',
        operand: nearestExact(operandOf(message, 'createRevision')),
      };
    case CompareTarget.MOD:
      return { range, relation, target: 'mod', operand: nearestExact(operandOf(message, 'modRevision')) };
    case CompareTarget.LEASE:
      return { range, relation, target: 'lease', operand: String(operandOf(message, 'lease')) };
    case CompareTarget.VALUE: {
      const { targetUnion } = message;
      const operand = targetUnion?.$case === 'value' ? toBinaryString(targetUnion.value) : '';
      return { range, relation, target: 'value', operand };
    }
    default:
      throw requestErrors.invalidCompare();
  }
}

export const putOf = (request: PutRequest): PutOperation => ({
  kind: 'put',
  key: toBinaryString(request.key),
  value: request.ignoreValue ? undefined : request.value,
  lease: request.lease === 0n ? undefined : String(request.lease),
  keepsLease: request.ignoreLease,
});

/** The revision that a request reads; undefined for the present one. */
export const requestedRevision = ({ revision }: RangeRequest): number | undefined =>
  revision > 0n ? nearestExact(revision) : undefined;

function operationOf({ request }: RequestOp): TransactionOperation {
  switch (request?.$case) {
    case 'requestRange':
      return {
        kind: 'read',
        range: rangeOf(request.value),
        revision: requestedRevision(request.value),
      };
    case 'requestPut':
      return putOf(request.value);
    case 'requestDeleteRange':
      return { kind: 'delete', range: rangeOf(request.value) };
    case 'requestTxn':
      return { kind: 'transaction', transaction: transactionOf(request.value) };
    case undefined:
      throw requestErrors.emptyOperation();
  }
}

/** Converts a transaction that `checkOperations` has accepted. */
export const transactionOf = ({ compare, success, failure }: TxnRequest): Transaction => ({
  compares: compare.map(compareOf),
  success: success.map(operationOf),
  failure: failure.map(operationOf),
});

const isRead = ({ kind }: TransactionOperation): boolean => kind === 'read';

/** Whether every operation of both branches only reads. A nested transaction does not count, as in etcd. */
export const isReadOnly = ({ success, failure }: Transaction): boolean =>
  success.every(isRead) && failure.every(isRead);

/** Whether the client accepts old versions from every read. */
export const isSerializable = ({ success, failure }: TxnRequest): boolean =>
  [...success, ...failure].every(
    ({ request }) => request?.$case === 'requestRange' && request.value.serializable,
  );

/** The keys whose former values the reply contains. */
export function revealedKeys({ success, failure }: TxnRequest, found: KeyRange[] = []): KeyRange[] {
  for (const { request } of [...success, ...failure]) {
    if (request?.$case === 'requestTxn') revealedKeys(request.value, found);
    else if (request?.$case === 'requestDeleteRange' && request.value.prevKv)
      found.push(rangeOf(request.value));
    else if (request?.$case === 'requestPut' && request.value.prevKv)
      found.push(rangeOf({ key: request.value.key, rangeEnd: noBytes }));
  }
  return found;
}

const noBytes = Buffer.alloc(0);
