import { expect } from 'chai';
import { WatchHistory } from '../../../src/api/etcd/watch-history.js';
import { StateKeeper } from '../../../src/replica/state-file/keeper.js';
import { scrub } from '../../../src/replica/state-file/scrub.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { ReadExpired, TableBatch } from '../../../src/runtime/table.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import type { ImportAction } from '../../../src/state/import/steps.js';
import { addressOf } from '../../../src/state/mvcc/disk/layout.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { MemoryBudget } from '../../../src/state/reads/request-memory.js';
import { putting, transaction } from '../../state/driven-state.js';
import { turns } from '../../support/fake-clock.js';
import { bytesOf, everything, instantClock, PairedStates } from './paired-states.js';

const newDisk = (seed = 1) => new SimulatedDisk(seededRandom(seed));

function putAll(pair: PairedStates, value: string, count = 20) {
  for (let number = 0; number < count; number += 1) pair.run(transaction(putting(`key ${number}`, value)));
}

async function filled(disk = newDisk()) {
  const pair = new PairedStates(disk);
  putAll(pair, 'first');
  await pair.keeper.commit();
  return pair;
}

describe('a state in a state file', () => {
  it('reads the version of the last commit when one key is written again and again', async () => {
    const pair = await filled();
    for (const value of ['one', 'two', 'three']) {
      pair.run(transaction(putting('new', value)));
      await pair.keeper.commit();
      expect(pair.store.get('new')?.value).to.equal(value);
    }
    pair.expectSame();
  });

  it('keeps the commits that are made during a defragmentation', async () => {
    const pair = await filled();
    const { name } = pair.files.current!;
    const defragmented = pair.keeper.defragment();
    let commits = 0;
    for (; commits < 1000 && pair.files.current!.name === name; commits += 1) {
      pair.run(transaction(putting(`key ${commits % 20}`, String(commits))));
      await pair.keeper.commit();
    }
    await defragmented;
    expect(commits).to.be.within(5, 999);
    pair.expectSame();
    await pair.expectNoLeak();
  });

  it('defragments the file that it is still moving to', async () => {
    const pair = new PairedStates(newDisk());
    putAll(pair, 'first');
    const moved = pair.keeper.commit().then(() => pair.files.current!.name);
    await pair.keeper.defragment();
    expect(await moved).not.to.equal(pair.files.current!.name);
  });

  it('opens with a whole commit after a crash at any operation, and with every commit that had returned', async () => {
    let crashes = 0;
    for (let isComplete = false; !isComplete; crashes += 1) {
      const disk = newDisk(crashes);
      const pair = new PairedStates(disk, 4000);
      let [operations, durable] = [0, -1];
      let next: SimulatedDisk | undefined;
      disk.beforeOperation = () => {
        if (operations++ === crashes) next = disk.crash();
      };
      try {
        for (const step of [
          () => pair.keeper.commit(),
          () => pair.keeper.commit(),
          () => pair.transfer(),
          () => pair.keeper.defragment(),
        ]) {
          putAll(pair, String(durable));
          await step();
          durable = pair.state.applied!;
        }
      } catch (error) {
        expect(String(error)).to.include('without power');
      }
      isComplete = next === undefined;
      expect(await pair.restart(next ?? disk.crash())).to.be.at.least(durable);
      pair.expectSame();
      expect((await pair.disk.list()).length).to.be.at.most(1);
    }
    expect(crashes).to.be.above(50);
  });

  it('keeps its changes in memory while the disk is full', async () => {
    const disk = newDisk();
    const pair = new PairedStates(disk);
    for (const value of ['before the move', 'after the move']) {
      putAll(pair, value, 60);
      disk.capacityBytes = disk.usedBytes + 100;
      expect(await pair.keeper.commit().catch(String)).to.include('NoSpaceError');
      putAll(pair, 'more', 30);
      pair.expectSame();
      disk.capacityBytes = Infinity;
      await pair.expectNoLeak();
    }
    expect(await pair.restart()).to.equal(pair.memory.applied);
    pair.expectSame();
  });

  it('rejects a reader that has paused while its revision was deleted', async () => {
    const pair = await filled();
    const snapshot = pair.state.snapshot();
    for (const value of ['a', 'b', 'c']) putAll(pair, value);
    await pair.sweep();
    expect(() => bytesOf(snapshot)).to.throw(ReadExpired);
  });

  it('keeps dropped changes as long as a watcher needs them', async () => {
    const pair = await filled();
    const history = new WatchHistory(pair.store.backend.history, instantClock);
    const first = pair.store.revision + 1;
    for (const value of ['a', 'b', 'c']) {
      putAll(pair, value);
      await pair.sweep();
    }
    expect(pair.store.historyRevision).to.be.above(first);
    const events = Array.from(
      history.changes(first, 0),
      ({ change, before }) => `${before?.value}>${change.value}`,
    );
    expect(events).to.deep.equal(['first>a', 'a>b', 'b>c'].flatMap((event) => Array<string>(20).fill(event)));
    history.release(Infinity);
    await pair.expectNoLeak();
  });

  it('takes an import whose keys share revisions, across commits and restarts', async () => {
    const pair = new PairedStates(newDisk(), 1);
    const step = (action: ImportAction) => {
      const number = pair.memory.administration.importStep + 1;
      expect(pair.apply({ kind: 'import', run: 'run', number, action })).to.deep.equal({
        kind: 'administered',
      });
    };
    for (const everySteps of [1, 2, 3]) {
      step({ kind: 'begin', compactRevision: 10 });
      const revisions = [
        [2, 1, 'abcdef'],
        [3, 2, 'ab'],
        [4, 0, 'bc'],
        [5, 2, 'f'],
        [10, 2, 'd'],
        [11, 3, 'ad'],
        [12, 0, 'e'],
      ] as const;
      for (const [position, [modRevision, version, names]] of revisions.entries()) {
        const shared = {
          modRevision,
          version,
          createRevision: version && 2,
          value: 'v'.repeat(1000 * version),
          lease: version === 1 ? '7' : undefined,
        };
        step({
          kind: 'changes',
          isComplete: false,
          changes: Array.from(names, (key) => ({ ...shared, key })),
        });
        if (position % everySteps === 0) await pair.keeper.commit();
        if (position === 4) await pair.restart();
        if (position === 6) await pair.copyRows();
        pair.expectSame();
      }
      step({ kind: 'changes', isComplete: true, changes: [] });
      await pair.expectNoLeak();
      pair.expectSame();
    }
  });

  it('is found damaged by a scrub if a key has vanished', async () => {
    const pair = await filled();
    const check = () => scrub(pair.state, instantClock, new AbortController().signal).catch(String);
    expect(await check()).to.equal(pair.store.revision);
    const batch = new TableBatch();
    batch.delete('kkey 7');
    await pair.files.current!.table.commit(batch);
    expect(await check()).to.include('do not match the digest');
  });

  it('frees compacted space while a scrub reads the values, which finds one that is missing', async () => {
    const pair = new PairedStates(newDisk(), 100_000);
    const put = (key: string) => pair.run(transaction(putting(key, 'x'.repeat(2000))));
    pair.run({ kind: 'compact', revision: 1 });
    for (let number = 0; number < 5000; number += 1) put(`key ${1000 + number}`);
    const batch = new TableBatch();
    batch.delete(`v${addressOf(pair.store.revision)}`);
    await pair.keeper.commit();
    await pair.files.current!.table.commit(batch);
    const unswept: number[] = [];
    // Time stands still, so the scrub pauses only between its batches of values.
    const sleep = async () => {
      for (let count = 0; count < 3; count += 1) put('key 1000');
      pair.run({ kind: 'compact', revision: pair.store.revision });
      await pair.sweep();
      unswept.push(pair.store.historyRevision - pair.store.backend.reader.stored!.progress.swept.modRevision);
    };
    const outcome = await scrub(pair.state, { ...instantClock, sleep }, new AbortController().signal).catch(
      String,
    );
    expect([outcome, unswept]).to.deep.equal([
      `TableDamage: a value of revision 5001 is missing`,
      [0, 0, 0, 0],
    ]);
  });

  it('rejects a deletion that would not fit into memory', async () => {
    const { state } = await filled();
    const check = (range = everything) =>
      new ReadView(state, instantClock, new MemoryBudget(2000, instantClock)).memoryCheck({
        compares: [],
        success: [],
        failure: [{ kind: 'delete', range }],
      })!().catch(String);
    expect(await check()).to.include('covers more than 6 keys');
    expect(await check({ key: 'key 2', end: 'key 5' })).to.equal(undefined);
  });
});

describe('a defragmentation between long commits', () => {
  it('copies many parts after each', async () => {
    const pair = new PairedStates(newDisk());
    putAll(pair, 'v'.repeat(300), 100);
    await pair.keeper.commit();
    let nowMs = 0;
    const keeper = new StateKeeper({
      ...pair.keeper.options,
      clock: { ...instantClock, now: () => (nowMs += 1) },
    });
    const { table } = pair.store.backend;
    const defragmented = keeper.defragment();
    let commits = 0;
    for (; commits < 200 && pair.store.backend.table === table; commits += 1)
      await keeper.exclusively(() => turns().then(() => (nowMs += 1000)));
    await defragmented;
    expect(commits).to.be.below(20);
  });
});
