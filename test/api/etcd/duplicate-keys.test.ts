import { expect } from 'chai';
import * as fc from 'fast-check';
import { checkDuplicates } from '../../../src/api/etcd/duplicate-keys.js';
import { contains, unlimited, type KeyRange } from '../../../src/state/mvcc/key-range.js';
import type { PutOperation, Transaction, TransactionOperation } from '../../../src/state/mvcc/transaction.js';
import { seed } from '../../support/run-settings.js';

const put = (key: string, keepsLease = false): PutOperation => ({
  ...{ kind: 'put', key, value: '', lease: undefined, keepsLease },
});

const nested = (success: TransactionOperation[], failure: TransactionOperation[] = []) =>
  ({ kind: 'transaction', transaction: { compares: [], success, failure } }) as const;

/** The rule in its plainest form, which compares every pair. */
function changesOf(branch: readonly TransactionOperation[]): { puts: PutOperation[]; ranges: KeyRange[] } {
  const puts: PutOperation[] = [];
  const ranges = branch.flatMap((operation) => (operation.kind === 'delete' ? [operation.range] : []));
  const conflicts = ({ key, keepsLease }: PutOperation) =>
    puts.some((other) => other.key === key) ||
    ranges.some((range) => contains(range, key) && (keepsLease || range.end !== unlimited));
  const add = (added: PutOperation[]) => {
    if (added.some(conflicts)) throw new Error('duplicate key');
    puts.push(...added);
  };
  for (const operation of branch) {
    if (operation.kind !== 'transaction') continue;
    const both = [operation.transaction.success, operation.transaction.failure].map(changesOf);
    add(both.flatMap((changes) => changes.puts));
    ranges.push(...both.flatMap((changes) => changes.ranges));
  }
  for (const operation of branch) if (operation.kind === 'put') add([operation]);
  return { puts, ranges };
}

function isAccepted(check: () => unknown): boolean {
  try {
    check();
    return true;
  } catch (error) {
    expect(String(error)).to.include('duplicate key');
    return false;
  }
}

const keys = fc.string({ unit: fc.constantFrom('\0', 'a', 'b', 'c', '\xff'), minLength: 1, maxLength: 2 });

const branches = (depth: number): fc.Arbitrary<TransactionOperation[]> =>
  fc.array(
    fc.oneof(
      fc.tuple(keys, fc.boolean()).map(([key, keepsLease]) => put(key, keepsLease)),
      fc
        .record({ key: keys, end: fc.oneof(keys, fc.constant(undefined), fc.constant(unlimited)) })
        .map((range) => ({ kind: 'delete', range }) as const),
      ...(depth === 0
        ? []
        : [fc.tuple(branches(depth - 1), branches(depth - 1)).map((both) => nested(...both))]),
    ),
    { maxLength: 4 },
  );

describe(`The check for duplicate keys in a transaction (seed ${seed})`, () => {
  it('decides as a comparison of all pairs does', async () => {
    const samples = await fc.sample(fc.tuple(branches(3), branches(1)), { seed, numRuns: 5000 });
    const verdicts = samples.map((both) => {
      const { transaction } = nested(...both);
      const expected = isAccepted(() => both.map(changesOf));
      if (isAccepted(() => checkDuplicates(transaction)) !== expected)
        expect.fail(`${expected ? 'rejected' : 'accepted'} ${JSON.stringify(transaction)}`);
      return expected;
    });
    expect(verdicts.filter(Boolean).length).to.be.within(1000, 4500);
  });

  it('looks at each deleted range a logarithmic number of times', () => {
    const width = 24;
    let [count, looks] = [0, 0];
    const leaf = (): TransactionOperation => {
      const key = `key ${(count += 1)}/`;
      const range = {
        end: `${key}z`,
        get key() {
          looks += 1;
          return key;
        },
      };
      return count % 2 === 0 ? put(key) : { kind: 'delete', range };
    };
    const tree = (depth: number): TransactionOperation[] =>
      Array.from({ length: width }, () => (depth === 1 ? leaf() : nested(tree(depth - 1))));
    const transaction: Transaction = { compares: [], success: tree(3), failure: [] };
    checkDuplicates(transaction);
    expect(looks).to.be.within(count / 2, count * Math.log2(count));
  });
});
