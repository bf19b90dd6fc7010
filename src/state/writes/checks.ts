import type { KeyRange } from '../mvcc/key-range.js';
import type { TransactionOperation, Transaction } from '../mvcc/transaction.js';
import type { SessionOperation } from '../operation.js';
import { prefixProblem } from '../quotas/table.js';
import { leaseProblem } from '../validate.js';

const keyProblem = (key: string): string | undefined =>
  key === '' ? 'a key is empty; a key has at least 1 byte' : undefined;

/** Peers could not decode other numbers. */
const numberProblem = (value: number | string | undefined): string | undefined =>
  typeof value !== 'number' || Number.isSafeInteger(value) ? undefined : `${value} is no exact whole number`;

const rangeProblem = ({ key }: KeyRange): string | undefined => keyProblem(key);

function operationProblem(operation: TransactionOperation): string | undefined {
  switch (operation.kind) {
    case 'put':
      return (
        keyProblem(operation.key) ??
        (operation.lease === undefined ? undefined : leaseProblem(operation.lease))
      );
    case 'delete':
      return rangeProblem(operation.range);
    case 'read':
      return rangeProblem(operation.range) ?? numberProblem(operation.revision);
    case 'transaction':
      return transactionProblem(operation.transaction);
  }
}

function transactionProblem({ compares, success, failure }: Transaction): string | undefined {
  let problem: string | undefined;
  for (const { range, operand } of compares) problem ??= rangeProblem(range) ?? numberProblem(operand);
  for (const operation of success) problem ??= operationProblem(operation);
  for (const operation of failure) problem ??= operationProblem(operation);
  return problem;
}

/** Describes why the store cannot apply an operation; undefined if it can. */
export function storeOperationProblem(operation: SessionOperation): string | undefined {
  switch (operation.kind) {
    case 'transaction':
      return transactionProblem(operation.transaction);
    case 'compact':
      return numberProblem(operation.revision);
    case 'grant-lease':
      return operation.ttlSeconds < 1
        ? 'the lease has no time to live'
        : (leaseProblem(operation.id) ?? numberProblem(operation.ttlSeconds));
    case 'change-quota':
      return prefixProblem(operation.change.prefix);
    case 'change-auth':
      return undefined;
    case 'revoke-lease':
      return leaseProblem(operation.id);
  }
}
