import * as fc from 'fast-check';
import type { KeyRange } from '../../../src/state/mvcc/key-range.js';
import type { Compare, Transaction, TransactionOperation } from '../../../src/state/mvcc/transaction.js';
import type { LeaseId } from '../../../src/state/mvcc/version.js';
import { isInRange } from '../../../src/check/versioned/reference-store.js';

const names = fc.constantFrom('a', 'a\0', 'b', 'c', '\x80', '\xff');
export const leaseIds = fc.constantFrom<LeaseId>('-3', '5', '9223372036854775807');
export const ranges: fc.Arbitrary<KeyRange> = fc.record({
  key: names,
  end: fc.option(fc.oneof(names, fc.constant('\0')), { nil: undefined }),
});
export const numbers = fc.integer({ min: 0, max: 12 });
export const values = fc.string({ unit: fc.constantFrom('x', '\xe9', '\0'), maxLength: 9 });

const compares: fc.Arbitrary<Compare> = fc
  .tuple(
    ranges,
    fc.constantFrom('equal', 'greater', 'less', 'not-equal'),
    fc.oneof(
      fc.record({ target: fc.constantFrom('version', 'create', 'mod'), operand: numbers }),
      fc.record({ target: fc.constant('lease'), operand: fc.constantFrom('0', '-3', '5') }),
      fc.record({ target: fc.constant('value'), operand: values }),
    ),
  )
  .map(([range, relation, target]) => ({ range, relation, ...target }));

const operations: fc.Arbitrary<TransactionOperation> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc
      .record({
        kind: fc.constant('put'),
        key: names,
        value: fc.option(values, { nil: undefined, freq: 8 }),
        lease: fc.oneof(
          { weight: 5, arbitrary: fc.constant(undefined) },
          { weight: 1, arbitrary: fc.constant('keep') },
          { weight: 2, arbitrary: leaseIds },
        ),
      })
      .map(({ lease, ...put }) => ({
        ...put,
        lease: lease === 'keep' ? undefined : lease,
        keepsLease: lease === 'keep',
      })),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('delete'), range: ranges }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('read'),
      range: ranges,
      revision: fc.option(fc.integer({ min: 1, max: 12 }), { nil: undefined, freq: 2 }),
    }),
  },
);

const { transaction: anyTransaction } = fc.letrec<{
  transaction: Transaction;
  operation: TransactionOperation;
}>((tie) => ({
  operation: fc.oneof(
    { maxDepth: 2 },
    { weight: 6, arbitrary: operations },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constant('transaction'), transaction: tie('transaction') }),
    },
  ),
  transaction: fc.record({
    compares: fc.array(compares, { maxLength: 2 }),
    success: fc.array(tie('operation'), { maxLength: 3 }),
    failure: fc.array(tie('operation'), { maxLength: 3 }),
  }),
}));

/** The service lets a transaction put a key once. It accepts some that also delete the key, unless the put keeps a part of it. */
function isValid(transaction: Transaction): boolean {
  const branch = (list: readonly TransactionOperation[]): boolean => {
    const flat = list.flatMap(function flatten(operation): TransactionOperation[] {
      return operation.kind === 'transaction'
        ? [...operation.transaction.success, ...operation.transaction.failure].flatMap(flatten)
        : [operation];
    });
    const puts = flat.flatMap((operation) => (operation.kind === 'put' ? [operation] : []));
    const isDeleted = (key: string) =>
      flat.some((operation) => operation.kind === 'delete' && isInRange(key, operation.range));
    const losesKey = puts.some(
      ({ key, value, keepsLease }) => (value === undefined || keepsLease) && isDeleted(key),
    );
    return new Set(puts.map(({ key }) => key)).size === puts.length && !losesKey;
  };
  return branch(transaction.success) && branch(transaction.failure);
}

/** Transactions that the service would accept. Few keys, so that their operations meet. */
export const transactions = anyTransaction.filter(isValid);
