import { expect } from 'chai';
import { NoRoom } from '../../../src/api/call/copy-memory.js';
import { realClock } from '../../../src/nodejs/clock.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { MemoryBudget, MemoryTaken, RequestMemory } from '../../../src/state/reads/request-memory.js';
import { FakeClock, turns } from '../../support/fake-clock.js';

describe('the memory of many pages', () => {
  it('is not all taken by one connection', () => {
    const budget = new MemoryBudget(64 * 2 ** 20, realClock, 16 * 2 ** 20);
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

  for (const [connections, limitMs, cancelled] of [
    [8, 0, 0],
    [100, 2100, 1],
  ] as const)
    it(`is available within ${limitMs} ms beside ${connections} connections that read nothing`, async () => {
      const clock = new FakeClock();
      const budget = new MemoryBudget(64 * 2 ** 20, clock, 16 * 2 ** 20);
      const signal = new Cancellation();
      const admitted: RequestMemory[] = [];
      const list = (client: object) => {
        const memory = new RequestMemory(budget.limitBytes, budget);
        memory.client = client;
        void memory.reserve(256 * 1024, signal).then(() => admitted.push(memory.keep()));
        return memory;
      };
      for (let count = 0; count < connections && budget.poolFor(1).holders.size < 64; count += 1) {
        const stalled = {};
        for (let page = 0; page < 8; page += 1) list(stalled);
      }
      const quiet = list({});
      await clock.runUntil(() => admitted.includes(quiet), limitMs);
      expect(admitted.filter(({ sharedBytes }) => sharedBytes === 0)).to.have.lengthOf(cancelled);
    });

  it('is added up, apart from that of long lists and of gets', () => {
    const budget = new MemoryBudget(64 * 2 ** 20, realClock, 16 * 2 ** 20);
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

describe('a request that waits for memory', () => {
  for (const Refusal of [MemoryTaken, NoRoom])
    it(`does not keep its keys through the stack of ${Refusal.name}`, async () => {
      const attempt = () => {
        const selection = {
          add() {
            return new Refusal(1);
          },
        };
        return { error: selection.add(), selection: new WeakRef(selection) };
      };
      const { error, selection } = attempt();
      await new Promise(setImmediate);
      globalThis.gc!();
      expect([selection.deref(), error.neededBytes]).to.deep.equal([undefined, 1]);
    });
});

describe('a request that needs most of the shared memory', () => {
  it('is not passed for ever by smaller ones', async () => {
    const clock = new FakeClock();
    const budget = new MemoryBudget(64 * 2 ** 20, clock);
    const signal = new Cancellation();
    const running = new Set<RequestMemory>();
    async function run(bytes: number, durationMs: number) {
      const memory = new RequestMemory(budget.limitBytes, budget);
      await memory.reserve(bytes, signal);
      running.add(memory);
      await clock.sleep(durationMs);
      running.delete(memory);
      memory.release();
    }
    let smallCount = 0;
    let passedCount: number | undefined;
    // The small requests overlap, so the memory is never free by chance.
    for (; smallCount < 100; smallCount += 1) {
      void run(2 ** 20, 250);
      if (smallCount === 5) void run(budget.limitBytes, 10).then(() => (passedCount = smallCount));
      await turns();
      clock.advance(100);
      await turns();
    }
    expect(passedCount).to.be.within(6, 10);
    expect(running.size, 'small requests run again').to.be.above(1);
  });

  it('lets usual lists pass while it waits for a slow client, and does not wait for them', async () => {
    const budget = new MemoryBudget(64 * 2 ** 20, new FakeClock());
    const holding = (bytes: number) => {
      const memory = new RequestMemory(budget.limitBytes, budget);
      memory.countBytes(bytes);
      return memory;
    };
    const slow = holding(40 * 2 ** 20);
    const reserved = new RequestMemory(budget.limitBytes, budget).reserve(
      budget.limitBytes,
      new Cancellation(),
    );
    for (let count = 0; count < 4; count += 1) holding(2 ** 20);
    expect(() => holding(2 ** 20), 'beyond a sixteenth of the pool').to.throw();
    slow.release();
    expect(await reserved).to.equal(true);
  });

  it('holds nothing if it is cancelled in the turn in which it gets the memory', async () => {
    const budget = new MemoryBudget(2 ** 20, new FakeClock());
    const first = new RequestMemory(budget.limitBytes, budget);
    first.countBytes(budget.limitBytes);
    const signal = new Cancellation();
    const reserved = new RequestMemory(budget.limitBytes, budget).reserve(budget.limitBytes, signal);
    first.release();
    signal.abort();
    expect(await reserved).to.equal(false);
    expect(budget.holders.size).to.equal(0);
  });
});
