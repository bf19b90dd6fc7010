import { expect } from 'chai';
import * as fc from 'fast-check';
import { PurePaxos, type Move } from './pure-paxos.js';

const moves: fc.Arbitrary<Move[]> = fc.array(
  fc.record<Move>({
    kind: fc.oneof(
      { weight: 2, arbitrary: fc.constant('propose' as const) },
      { weight: 20, arbitrary: fc.constant('deliver' as const) },
      { weight: 4, arbitrary: fc.constant('duplicate' as const) },
      { weight: 2, arbitrary: fc.constant('lose' as const) },
    ),
    pick: fc.nat(),
  }),
  { minLength: 50, maxLength: 400, size: 'max' },
);

for (const memberCount of [2, 3, 4, 5]) {
  describe(`Paxos with ${memberCount} acceptors, without network or disk`, () => {
    it('never chooses two values when messages are lost, duplicated or delayed', async () => {
      let runsThatChose = 0;
      let runsThatKnew = 0;
      await fc.assert(
        fc.property(moves, (schedule) => {
          const paxos = new PurePaxos(memberCount);
          for (const move of schedule) paxos.step(move);
          expect([...paxos.chosen]).to.have.length.at.most(1);
          for (const value of paxos.believed) expect([...paxos.chosen]).to.deep.equal([value]);
          runsThatChose += paxos.chosen.size;
          runsThatKnew += paxos.believed.size;
        }),
        { numRuns: 500 },
      );
      // Guards against a vacuous pass: some runs must choose a value.
      expect(runsThatChose).to.be.above(100);
      expect(runsThatKnew).to.be.above(50);
    });
  });
}
