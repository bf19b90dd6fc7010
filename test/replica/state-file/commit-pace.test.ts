import { expect } from 'chai';
import { StateKeeper } from '../../../src/replica/state-file/keeper.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { emptyTree } from '../../../src/state/mvcc/store.js';
import { putting, transaction } from '../../state/driven-state.js';
import { turns } from '../../support/fake-clock.js';
import { instantClock, PairedStates } from './paired-states.js';

/** A state file with commits of the default size, which end when the test releases them. */
async function slowState() {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 1);
  let next = 0;
  const put = (count: number, valueBytes = 0) =>
    pair.run(
      transaction(...Array.from({ length: count }, () => putting(`key ${next++}`, 'x'.repeat(valueBytes)))),
    );
  put(1);
  await pair.keeper.commit();
  const time = { ms: 0 };
  const clock = { ...instantClock, now: () => time.ms };
  const keeper = new StateKeeper({ ...pair.keeper.options, memoryBytes: 32 * 2 ** 20, clock });
  const { table } = pair.files.current!;
  const commit = table.commit.bind(table);
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  table.commit = (batch) => commit(batch).then(() => released);
  return { pair, keeper, put, time, release };
}

describe('commits of small keys', () => {
  it('are due after a number of changes, which bounds the replay at a start', async () => {
    const { keeper, put } = await slowState();
    put(16_383);
    expect(keeper.isDue).to.equal(false);
    put(1);
    expect([keeper.isDue, keeper.isCongested]).to.deep.equal([true, false]);
  });

  it('are worth their cost early once they free 2 MiB', async () => {
    const { keeper, put } = await slowState();
    put(1, 2 ** 20);
    expect(keeper.isWorthCommitting).to.equal(false);
    put(1, 2 ** 20);
    expect([keeper.isWorthCommitting, keeper.isDue]).to.deep.equal([true, false]);
    put(8000);
    expect(keeper.isWorthCommitting, 'each short change can rewrite a page').to.equal(false);
  });

  it('slow down the changes that outrun them, up to a limit', async () => {
    const { keeper, put, time, release } = await slowState();
    put(1000);
    const committed = keeper.commit();
    await turns();
    put(8192);
    expect(keeper.isCongested).to.equal(false);
    for (let round = 0; round < 3; round += 1) {
      put(120);
      expect(keeper.isCongested).to.equal(true);
      time.ms += 10;
      expect(keeper.isCongested).to.equal(false);
    }
    put(24_576);
    time.ms += 3_600_000;
    expect(keeper.isCongested, 'the next commit is bounded, however long this one takes').to.equal(true);
    release();
    await committed;
    expect([keeper.isDue, keeper.isCongested]).to.deep.equal([true, false]);
  });

  it('go on during the commit of a large deletion, which only further large commands wait for', async () => {
    const { keeper, put, release } = await slowState();
    put(65, 2 ** 20);
    expect([keeper.isCongested, keeper.isMemoryFull]).to.deep.equal([true, true]);
    const committed = keeper.commit();
    await turns();
    put(15, 2 ** 20);
    expect([keeper.isCongested, keeper.isMemoryFull]).to.deep.equal([false, true]);
    put(2, 2 ** 20);
    expect(keeper.isCongested).to.equal(true);
    release();
    await committed;
    expect([keeper.isCongested, keeper.isMemoryFull]).to.deep.equal([false, false]);
  });

  it('keep a steady rate during a long move from memory, until 64 MiB wait', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 1);
    let next = 0;
    const put = (count: number, valueBytes = 1) =>
      pair.run(
        transaction(...Array.from({ length: count }, () => putting(`key ${next++}`, 'x'.repeat(valueBytes)))),
      );
    put(33, 2 ** 20);
    let nowMs = 0;
    const clock = { ...instantClock, now: () => nowMs };
    const keeper = new StateKeeper({ ...pair.keeper.options, memoryBytes: 32 * 2 ** 20, clock });
    let fail!: (error: Error) => void;
    pair.files.create = () => new Promise((_, reject) => (fail = reject));
    const moved = keeper.commit().catch(String);
    await turns();
    put(8192);
    for (let second = 1; second <= 7; second += 1) {
      put(4096);
      expect(keeper.isCongested, `before second ${second}`).to.equal(true);
      nowMs += 1000;
      expect(keeper.isCongested, `after second ${second}`).to.equal(false);
    }
    nowMs += 3_600_000;
    put(64, 2 ** 20);
    expect(keeper.isCongested).to.equal(true);
    fail(new Error('cancelled'));
    expect(await moved).to.equal('Error: cancelled');
    expect(keeper.isCongested, 'until the next attempt begins').to.equal(true);
    void keeper.commit();
    await turns();
    expect(keeper.isCongested).to.equal(false);
  });

  it('end without sorting the keys that were written meanwhile', async () => {
    const { pair, keeper, put, release } = await slowState();
    const committed = keeper.commit();
    await turns();
    put(1000);
    const trees = Object.getPrototypeOf(emptyTree()) as { set: (...entry: unknown[]) => boolean };
    const { set } = trees;
    let insertions = 0;
    trees.set = function (...entry) {
      insertions += 1;
      return set.apply(this, entry);
    };
    release();
    await committed.finally(() => (trees.set = set));
    expect(insertions).to.be.below(10);
    pair.expectSame();
  });
});
