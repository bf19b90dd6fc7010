import { expect } from 'chai';
import { ReadTurn } from '../../src/grpc-server/read-turn.js';

describe('a turn of reading that is over', () => {
  for (const [chunkMs, chunks] of [
    [0.125, 12],
    [5, 1],
  ] as const)
    it(`leaves another connection ${chunks} chunks of ${chunkMs} ms`, () => {
      const turn = new ReadTurn();
      expect(turn.mustPause({ usedMs: 0 }, 0, 20)).to.equal(true);
      const share = { usedMs: 0 };
      let count = 1;
      while (count < 100 && !turn.mustPause(share, 20, 20 + chunkMs)) count += 1;
      expect(count).to.equal(chunks);
    });
});
