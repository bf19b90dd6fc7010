import type { PutRequest, RequestOp, TxnRequest } from '../../../gen/etcdserverpb/rpc.js';
import { contains, unlimited, type KeyRange } from '../../state/mvcc/key-range.js';
import type { PutOperation, Transaction, TransactionOperation } from '../../state/mvcc/transaction.js';
import { requestErrors } from './errors.js';
import { checkRange } from './range.js';

export const operationLimit = 128;

/** @throws CallError */
export function checkPut({ key, value, lease, ignoreValue, ignoreLease }: PutRequest): void {
  if (key.length === 0) throw requestErrors.emptyKey();
  if (ignoreValue && value.length > 0) throw requestErrors.valueProvided();
  if (ignoreLease && lease !== 0n) throw requestErrors.leaseProvided();
}

/**
 * Checks each operation of a transaction, and of those within it.
 * @param limit of the operations in each list. Nested transactions share what is left.
 * @throws CallError
 */
export function checkOperations({ compare, success, failure }: TxnRequest, limit = operationLimit): void {
  const count = Math.max(compare.length, success.length, failure.length);
  if (count > limit) throw requestErrors.tooManyOperations();
  if (compare.some(({ key }) => key.length === 0)) throw requestErrors.emptyKey();
  for (const operation of [...success, ...failure]) checkOperation(operation, limit - count);
}

function checkOperation({ request }: RequestOp, limit: number): void {
  switch (request?.$case) {
    case 'requestRange':
      checkRange(request.value);
      return;
    case 'requestPut':
      checkPut(request.value);
      return;
    case 'requestDeleteRange':
      if (request.value.key.length === 0) throw requestErrors.emptyKey();
      return;
    case 'requestTxn':
      checkOperations(request.value, limit);
      return;
    case undefined:
      throw requestErrors.emptyOperation();
  }
}

/** @throws CallError if a transaction would change a key twice */
export function checkDuplicates({ success, failure }: Transaction): void {
  if (hasSeveralOperations(success)) checkKeys(success);
  if (hasSeveralOperations(failure)) checkKeys(failure);
}

const hasSeveralOperations = (branch: readonly TransactionOperation[]): boolean =>
  branch.length > 1 || branch[0]?.kind === 'transaction';

/** What the operations of a branch change, nested transactions included. */
interface ChangedKeys {
  readonly puts: PutOperation[];
  readonly deletions: KeyRange[];
}

/**
 * etcd accepts a put into a deleted range that has no end, so a transaction can replace all keys. That does not extend to a put
 * that keeps a value or a lease, because the deletion could remove them first.
 */
function isDeleted({ key, value, keepsLease }: PutOperation, deletions: readonly KeyRange[]): boolean {
  const needsKey = value === undefined || keepsLease;
  return deletions.some((range) => contains(range, key) && (needsKey || range.end !== unlimited));
}

/**
 * All changes of a transaction have one revision, so a key may be put once, and not be deleted too. Branches that exclude each
 * other may put the same key. Deletions may overlap.
 */
function checkKeys(operations: readonly TransactionOperation[]): ChangedKeys {
  const puts: PutOperation[] = [];
  const keys = new Set<string>();
  const deletions: KeyRange[] = [];
  /** @param added the puts of one operation, which have been checked against each other */
  const addPuts = (added: readonly PutOperation[]): void => {
    if (added.some((put) => keys.has(put.key) || isDeleted(put, deletions)))
      throw requestErrors.duplicateKey();
    for (const put of added) {
      keys.add(put.key);
      puts.push(put);
    }
  };
  for (const operation of operations) if (operation.kind === 'delete') deletions.push(operation.range);
  for (const operation of operations) {
    if (operation.kind !== 'transaction') continue;
    const [success, failure] = [
      checkKeys(operation.transaction.success),
      checkKeys(operation.transaction.failure),
    ];
    addPuts([...success.puts, ...failure.puts]);
    deletions.push(...success.deletions, ...failure.deletions);
  }
  for (const operation of operations) if (operation.kind === 'put') addPuts([operation]);
  return { puts, deletions };
}
