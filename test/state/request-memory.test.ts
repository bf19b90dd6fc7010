import { expect } from 'chai';
import { realClock } from '../../src/nodejs/clock.js';
import { MemoryBudget, MemoryTaken, RequestMemory } from '../../src/state/request-memory.js';

describe('the memory of many pages', () => {
  it('is not all taken by one connection', () => {
    const budget = new MemoryBudget(64 * 2 ** 20, realClock);
    const take = (client: object) => {
      const memory = new RequestMemory(budget.limitBytes, budget);
      memory.client = client;
      memory.countBytes(256 * 1024);
      return memory;
    };
    const stalled = {};
    const pages = Array.from({ length: 8 }, () => take(stalled));
    expect(() => take(stalled)).to.throw(MemoryTaken);
    expect(() => take({})).not.to.throw();
    pages[0]!.release();
    expect(() => take(stalled)).not.to.throw();
  });

  it('is added up, apart from that of long lists and of gets', () => {
    const budget = new MemoryBudget(64 * 2 ** 20, realClock);
    const take = (kibibytes: number) => {
      const memory = new RequestMemory(budget.limitBytes, budget);
      memory.countBytes(1024 * kibibytes);
      return memory;
    };
    const pages = Array.from({ length: 64 }, () => take(256));
    expect(() => take(256)).to.throw(MemoryTaken);
    expect(() => take(16)).not.to.throw();
    pages[0]!.countBytes(budget.limitBytes - 256 * 1024);
    expect(() => take(257)).to.throw(MemoryTaken);
    pages[1]!.release();
    expect(() => [take(256), take(256)]).not.to.throw();
    expect(() => take(17)).to.throw(MemoryTaken);
  });
});
