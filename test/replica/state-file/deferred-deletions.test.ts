import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { rowsOf } from '../../../src/runtime/table.js';
import { atOnce } from '../../../src/runtime/time-slices.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { after } from '../../../src/state/mvcc/disk/layout.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { MemoryBudget } from '../../../src/state/reads/request-memory.js';
import { summary, WatchedStore } from '../../api/etcd/watched-store.js';
import { putting, transaction } from '../../state/driven-state.js';
import { bytesOf, everything, PairedStates, textOf } from './paired-states.js';

/** More than a slice, and than several commits write. */
const keyCount = 2600;
const keyOf = (number: number) => `key ${10_000 + number}`;
const range = { key: keyOf(100), end: keyOf(2500) };
const rowCount = (pair: PairedStates, section: string) =>
  [...rowsOf(pair.store.backend.reader.stored!, section, after(section))].length;

/** All keys but each tenth have a lease. A commit writes about 500 deferred tombstones. */
async function filled(stateVersion?: number) {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 500_000, stateVersion);
  pair.run({ kind: 'compact', revision: 1 });
  pair.run({ kind: 'grant-lease', id: '7', ttlSeconds: 5 });
  const puts = Array.from({ length: keyCount }, (_, at) =>
    putting(keyOf(at), `value ${at}`, at % 10 === 0 ? undefined : '7'),
  );
  pair.run(transaction(...puts));
  await pair.keeper.commit();
  return pair;
}

function expectSameReads(pair: PairedStates, revision: number) {
  pair.expectSame(({ versions }) => {
    const store = versions;
    const first = Math.max(revision - 1, store.compactRevision);
    return [
      [0, 99, 100, 1235, 2499, 2500].map((at) => textOf(store.get(keyOf(at)))),
      [first, store.revision].map((at) => [
        Array.from(store.range(everything, { revision: at }), textOf).join(),
        atOnce(store.backend.frozen().countKeys(everything, at)),
      ]),
      [0, 1, 1000].map((skipped) =>
        revision < store.historyRevision
          ? ''
          : Array.from(store.changes(revision, skipped), ({ change, before }) =>
              [textOf(change), textOf(before)].join(),
            ).join(),
      ),
      [[...store.leases.keys('7')].sort().join(), [...store.leases.allKeys()].sort().join()],
    ];
  });
  pair.expectSame();
}

describe('a deletion of many stored keys', () => {
  const deletions = {
    'a range': transaction({ kind: 'delete', range }),
    'a lease': { kind: 'revoke-lease', id: '7' },
  } as const;

  for (const [name, deletion] of Object.entries(deletions)) {
    it(`keeps nothing in memory for the keys of ${name}, and reads the same after each commit and restart`, async () => {
      const pair = await filled();
      pair.run(transaction(putting(keyOf(777), 'not stored yet', '7')));
      const bytesBefore = pair.store.backend.unstored!.bytes;
      pair.run(deletion);
      const { revision } = pair.store;
      expect([pair.store.backend.deletions.length, pair.store.backend.unstored!.bytes]).to.deep.equal([
        1,
        bytesBefore,
      ]);
      pair.run({ kind: 'grant-lease', id: '7', ttlSeconds: 5 });
      let commits = 0;
      for (; pair.store.backend.deletions.length > 0; commits += 1) {
        // One key has its tombstone in the file by now, and one has not.
        pair.run(
          transaction(putting(keyOf(101 + commits), 'again'), putting(keyOf(2499 - commits), '', '7')),
        );
        expectSameReads(pair, revision);
        expect(pair.keeper.needsUpkeep).to.equal(true);
        await pair.keeper.commit();
        if (commits % 2 === 1) await pair.restart();
      }
      expect(commits).to.be.within(5, 20);
      expectSameReads(pair, revision);
      await pair.expectNoLeak();
    });
  }

  it('survives a compaction, and a transfer that began before it ended', async () => {
    const pair = await filled();
    pair.run(deletions['a range']);
    const { revision } = pair.store;
    const [snapshot, expected] = [pair.state.snapshot(), bytesOf(pair.memory.snapshot())];
    pair.run(transaction(putting(keyOf(2000), 'again')));
    pair.run({ kind: 'compact', revision: revision + 1 });
    while (pair.store.backend.deletions.length > 0) await pair.keeper.commit();
    await pair.keeper.commit();
    expect(bytesOf({ chunks: () => [...snapshot.steps!()].filter((step) => step !== undefined) })).to.equal(
      expected,
    );
    await pair.expectNoLeak();
  });

  it('keeps the deleted versions across a restart, although they are compacted', async () => {
    const pair = await filled();
    pair.run(deletions['a range']);
    const { revision } = pair.store;
    pair.run(transaction(putting('later', '')));
    pair.run({ kind: 'compact', revision: revision + 1 });
    await pair.keeper.commit();
    await pair.restart();
    expect(pair.store.backend.deletions).to.have.lengthOf(1);
    expectSameReads(pair, revision);
    await pair.expectNoLeak();
  });

  it('reaches a watch at once, and ends a follower of whole revisions if its keys do not fit into memory', async () => {
    const [pair, watched] = [await filled(), new WatchedStore()];
    watched.versions = pair.store;
    watched.view = () => new ReadView(pair.state, watched.clock, new MemoryBudget(200_000, watched.clock));
    const [narrow, wide] = [watched.open(), watched.open()];
    narrow.create({ key: keyOf(2000), end: keyOf(3000) }, { prevKv: true });
    wide.create(everything);
    const compactions: number[] = [];
    watched.feed.add({
      range: everything,
      next: pair.store.revision + 1,
      accepts: () => true,
      receive: () => true,
      onCompacted: (compacted) => compactions.push(compacted),
    });
    watched.settle();
    pair.run(deletions['a range']);
    const { revision } = pair.store;
    watched.stateChanged.emit();
    watched.settle();
    expect(summary(narrow.take().at(-1)!)['events']).to.deep.equal(
      Array.from({ length: 500 }, (_, at) => `${revision} ${keyOf(2000 + at)} was value ${2000 + at}`),
    );
    expect(wide.take().at(-1)!.events).to.have.lengthOf(2400);
    expect(compactions).to.deep.equal([revision + 1]);
  });

  it('leaves the counters of its history in the file if it is applied during a commit', async () => {
    const pair = await filled();
    const committed = pair.keeper.commit();
    const trace = (event: string) => {
      if (event !== 'state-commit-begun' || pair.store.backend.deletions.length > 0) return;
      pair.run(deletions['a range']);
      pair.run(transaction(putting('in the next chunk', '')));
    };
    Object.assign(pair.files, { trace });
    await committed;
    expect(pair.store.backend.deletions).to.have.lengthOf(1);
    await pair.keeper.commit();
    await pair.restart();
    pair.expectSame(({ versions }) => [versions.historyBytes, versions.backend.history.firstRevision]);
  });

  it('is completed and freed by a defragmentation', async () => {
    const pair = await filled();
    pair.run(deletions['a range']);
    pair.run(transaction(putting('later', '')));
    pair.run({ kind: 'compact', revision: pair.store.revision });
    await pair.keeper.defragment();
    expect(rowCount(pair, 'r')).to.equal(201);
    pair.expectSame();
  });

  it('makes further large commands wait, and commits follow at once, if many are pending', async () => {
    const pair = await filled();
    const pace = [];
    for (let at = 0; at < 16; at += 1) {
      const part = { key: keyOf(100 * at), end: keyOf(100 * at + 100) };
      await pair.runInSlices(transaction({ kind: 'delete', range: part }), () => Promise.resolve());
      pace.push(Number(pair.keeper.isDue) + Number(pair.keeper.isMemoryFull));
    }
    expect(pace.join('')).to.equal('0000000111111112');
    await pair.expectNoLeak();
  });

  it('is written key by key before state version 13, which earlier releases can read', async () => {
    const pair = await filled(12);
    pair.run(deletions['a range']);
    await pair.keeper.commit();
    expect([pair.store.backend.deletions.length, rowCount(pair, 'p')]).to.deep.equal([0, 0]);
    pair.expectSame();
  });
});
