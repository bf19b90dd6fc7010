import * as fc from 'fast-check';
import { expect } from 'chai';
import { encodeCommand } from '../../src/state/parts/command.js';
import { commandProblem } from '../../src/state/command-check.js';
import { defaultSessionParameters } from '../../src/state/limits.js';
import type { StoreOperation } from '../../src/state/mvcc/operation.js';
import type { Transaction } from '../../src/state/mvcc/transaction.js';
import { storeOperationProblem } from '../../src/state/writes/checks.js';
import { session } from '../support/commands.js';

const limits = { sessionParameters: defaultSessionParameters };
const numbers = fc.constantFrom(-1, 0, 1, 2 ** 53 - 1, 2 ** 53, -(2 ** 53), 2 ** 63, 2 ** 64, 0.5, Infinity);
const keys = fc.constantFrom('', 'k', '\xff');
const ranges = fc.record({ key: keys, end: fc.option(keys, { nil: undefined }) });
const ids = fc.constantFrom('0', '7', '-9223372036854775808');

const transactions: fc.Arbitrary<Transaction> = fc
  .record({ range: ranges, operand: numbers, revision: fc.option(numbers, { nil: undefined }) })
  .map(({ range, operand, revision }) => ({
    compares: [{ range, relation: 'equal', target: 'mod', operand }],
    success: [{ kind: 'read', range, revision }],
    failure: [],
  }));
const operations: fc.Arbitrary<StoreOperation> = fc.oneof(
  fc.record({ kind: fc.constant('transaction'), transaction: transactions }),
  fc.record({ kind: fc.constant('compact'), revision: numbers }),
  fc.record({ kind: fc.constant('grant-lease'), id: ids, ttlSeconds: numbers }),
  fc.record({ kind: fc.constant('revoke-lease'), id: ids }),
);

describe('a command of the versioned store', () => {
  // Peers refuse the batch otherwise, and the replica that proposed it could not write any more.
  it('is accepted by every replica if its proposer accepts it', async () => {
    await fc.assert(
      fc.property(operations, (operation) => {
        if (storeOperationProblem(operation) !== undefined) return;
        const command = encodeCommand({ kind: 'store-write', session: session(1, 1), operation });
        expect(commandProblem(command, limits)).to.equal(undefined);
      }),
      { numRuns: 2000 },
    );
  });
});
