import type { PutRequest, RequestOp, TxnRequest } from '../../../gen/etcdserverpb/rpc.js';
import { requestErrors } from './errors.js';
import { checkRange } from './range.js';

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
export function checkOperations({ compare, success, failure }: TxnRequest, limit: number): void {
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
