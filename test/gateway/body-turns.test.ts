import { expect } from 'chai';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { BodyTurns } from '../../src/gateway/body-turns.js';
import { realClock } from '../../src/nodejs/clock.js';

describe('BodyTurns', () => {
  it('admits one long part in a turn, the oldest request first, and frees ended calls at once', async () => {
    const turns = new BodyTurns(realClock);
    const passed: number[] = [];
    const waits = [2, 3, 1, 4].map((sinceMs) =>
      turns.wait(sinceMs, 65_536, () => sinceMs === 4).then(() => passed.push(sinceMs)),
    );
    await nextTurn();
    expect(passed).to.deep.equal([1, 4]);
    await Promise.all(waits);
    expect(passed).to.deep.equal([1, 4, 2, 3]);
  });
});
