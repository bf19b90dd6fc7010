import * as fc from 'fast-check';
import { expect } from 'chai';
import { evaluateInSlices, readsRanges, replyInSlices } from '../../../src/state/reads/long-reads.js';
import { evaluate } from '../../../src/state/mvcc/evaluator.js';
import { oneKey, withPrefix } from '../../../src/state/mvcc/key-range.js';
import { emptyStore } from '../../../src/state/mvcc/store.js';
import { replyOf, type Transaction } from '../../../src/state/mvcc/transaction.js';
import { WatchedStore } from '../../api/etcd/watched-store.js';
import { FakeClock } from '../../support/fake-clock.js';
import { transact } from '../mvcc/at-once.js';
import { transactions } from '../mvcc/transactions.js';

const onlyReads = ({ compares, success, failure }: Transaction): Transaction => ({
  compares,
  success: success.filter(({ kind }) => kind === 'read'),
  failure: failure.filter(({ kind }) => kind === 'read'),
});

describe('the ranges of a transaction', () => {
  it('have the same results in slices as at once', async () => {
    const clock = new FakeClock();
    const property = fc.property(fc.array(transactions, { minLength: 5, maxLength: 20 }), async (log) => {
      const store = emptyStore({ historyBytes: 1000, chunkBytes: 200 });
      for (const transaction of log) {
        const reads = onlyReads(transaction);
        const evaluated = evaluate(store, reads);
        expect(await evaluateInSlices(store, reads, clock)).to.deep.equal(
          typeof evaluated === 'string' ? evaluated : replyOf(store, reads, evaluated),
        );
        const outcome = transact(store, transaction);
        if (typeof outcome === 'string') continue;
        expect(await replyInSlices(store, transaction, outcome, clock)).to.deep.equal(
          replyOf(store, transaction, outcome),
        );
      }
    });
    await fc.assert(property, { numRuns: 50 });
  });

  const range = withPrefix('k');
  const read = { kind: 'read', range, revision: undefined } as const;
  const compare = { range, relation: 'equal', target: 'version', operand: 1 } as const;

  /** 2,560 keys, which are deleted and compacted in the first pause. A slice ends whenever the time is checked, after 16 keys. */
  function changingStore() {
    const store = new WatchedStore();
    const revision = store.put(...Array.from({ length: 2560 }, (_, index) => [`k${index}`, 'v'] as const));
    const counts = { nowMs: 0, pauses: 0 };
    const clock = Object.assign(new FakeClock(), {
      now: () => (counts.nowMs += 10),
      sleep: () => {
        if ((counts.pauses += 1) === 1) store.compact(store.delete('k', 'l'));
        return Promise.resolve();
      },
    });
    return { versions: store.versions, revision, counts, clock };
  }

  it('are compared and read in slices, at one revision', async () => {
    const { versions, counts, clock } = changingStore();
    const reply = await evaluateInSlices(
      versions,
      { compares: [compare], success: [read], failure: [] },
      clock,
    );
    if (typeof reply === 'string') expect.fail(reply);
    expect([reply.succeeded, reply.operations[0]?.versions.length, counts.pauses]).to.deep.equal([
      true,
      2560,
      320,
    ]);
  });

  it('are read in slices for the response to a write', async () => {
    const { versions, revision, counts, clock } = changingStore();
    const outcome = { revision, changes: 0, succeeded: [true] };
    const reply = await replyInSlices(
      versions,
      { compares: [], success: [read], failure: [] },
      outcome,
      clock,
    );
    expect([reply?.operations[0]?.versions.length, counts.pauses]).to.deep.equal([2560, 160]);
  });

  it('are found in compares, in both branches and in nested transactions', () => {
    const none: Transaction = { compares: [], success: [{ ...read, range: oneKey('k') }], failure: [] };
    const nested = { kind: 'transaction', transaction: { ...none, failure: [read] } } as const;
    const all = [none, { ...none, compares: [compare] }, { ...none, success: [nested] }];
    expect(all.map(readsRanges)).to.deep.equal([false, true, true]);
  });
});
