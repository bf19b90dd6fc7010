import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { oneKey } from '../../../src/state/mvcc/key-range.js';
import type { Outcome, Transaction, TransactionReply } from '../../../src/state/mvcc/transaction.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { keepResponseHistory } from '../../../src/state/reads/response-history.js';
import { everything, instantClock, PairedStates } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../driven-state.js';

const value = 'x'.repeat(4000);

const clearing: Transaction = {
  compares: [],
  success: [
    { kind: 'read', range: everything, revision: 3 },
    { kind: 'read', range: oneKey('c'), revision: undefined },
    { kind: 'delete', range: everything },
    putting('marker'),
  ],
  failure: [],
};

const keysOf = (reply: TransactionReply | undefined) =>
  reply?.operations.map(({ versions }) =>
    versions.map((found) => found.value === value && found.key).join(''),
  );

describe('the history that a replica keeps for responses', () => {
  for (const hasFile of [false, true]) {
    it(`outlasts the limit of the history until the next turn, ${hasFile ? 'in a state file' : 'in memory'}`, async () => {
      const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), hasFile ? 1 : Infinity);
      const timers: (() => void)[] = [];
      const timer = (ms: number, callback: () => void) => {
        timers.push(callback);
        return instantClock.timer(ms, callback);
      };
      const history = keepResponseHistory(pair.state, { ...instantClock, timer });
      const view = () => new ReadView(pair.state, instantClock, undefined, history());
      for (const key of 'abc') pair.run(transaction(putting(key, value)));
      await pair.keeper.commit();
      const { outcome } = pair.run({ kind: 'transaction', transaction: clearing }) as { outcome: Outcome };
      pair.run(transaction(putting('later')));
      await pair.sweep();
      expect(pair.store.historyRevision).to.be.above(outcome.revision);
      expect(keysOf(view().replyOf(clearing, outcome))).to.deep.equal(['ab', 'c', 'abc', '']);
      expect(keysOf(await view().replyInSlices(clearing, outcome))).to.deep.equal(['ab', 'c', 'abc', '']);
      pair.expectSame();

      for (const callback of timers) callback();
      expect(view().replyOf(clearing, outcome)).to.equal(undefined);
      pair.run(transaction(putting('later')));
      await pair.sweep();
      expect(Array.from(pair.store.backend.reader.newest(everything), ([key]) => key)).to.deep.equal([
        'later',
        'marker',
      ]);
    });
  }
});
