import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { Deadlines } from '../../src/grpc-server/deadlines.js';

describe('the deadlines of calls', () => {
  it('expire each call that is still open, although others with the same deadline have ended', async () => {
    const deadlines = new Deadlines();
    const expired: number[] = [];
    const calls = Array.from({ length: 101 }, (_, index) => {
      const call = { expire: () => void expired.push(index) };
      return { call, deadline: deadlines.add(call, index < 100 ? 5 : 3_600_000) };
    });
    for (const [index, { call, deadline }] of calls.entries())
      if (index % 50 > 0) deadlines.remove(call, deadline);
    // Timers fire in the order of their times, however late.
    await sleep(20);
    expect(expired).to.have.members([0, 50]);
  });
});
