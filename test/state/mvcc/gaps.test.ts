import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { withPrefix } from '../../../src/state/mvcc/key-range.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { middleOf } from '../../../src/state/shards/middle.js';
import { everything, instantClock, PairedStates, textOf } from '../../replica/state-file/paired-states.js';
import { DrivenState, putting, transaction } from '../driven-state.js';

describe('a store whose revisions have gaps', () => {
  it('keeps its history through snapshots, commits, transfers and compactions', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 1);
    pair.run({ kind: 'compact', revision: 1 });
    const revisions: number[] = [];
    for (let round = 0; round < 24; round += 1) {
      const revision = pair.store.revision + [1, 1024, 2 ** 40][round % 3]!;
      for (const { versions } of [pair.state, pair.memory]) versions.advance(revision - 1);
      pair.run(transaction(putting(`key ${round % 5}`, String(round)), putting('shared', String(round))));
      revisions.push(revision);
      if (round % 2 === 0) await pair.keeper.commit();
      if (round % 6 === 2) await pair.restart();
      if (round % 8 === 4) await pair.transfer();
    }
    const copy = new DrivenState();
    copy.state = pair.memory;
    copy.reload();
    const compaction = pair.issue({ kind: 'compact', revision: revisions[10]! - 7 });
    pair.apply(compaction);
    copy.apply(compaction);
    await pair.expectNoLeak();
    for (const state of [pair.state, copy.state]) {
      const store = state.versions;
      expect(state.digest()).to.deep.equal(pair.memory.digest());
      expect(store.historyRevision).to.be.within(revisions[1]!, revisions[10]!);
      expect(store.get('shared', { revision: revisions[14]! - 1 })?.value).to.equal('13');
      const changes = Array.from(store.changes(revisions[14]! - 1), ({ change }) => change.modRevision);
      expect(changes).to.deep.equal(revisions.slice(14).flatMap((revision) => [revision, revision]));
      const at = { revision: revisions[20]! - 500 };
      expect([...store.range(everything, at)].map(textOf)).to.deep.equal(
        [...pair.memory.versions.range(everything, { revision: revisions[19]! })].map(textOf),
      );
    }
  });

  it('never lowers its revision', () => {
    const store = new DrivenState().state.versions;
    store.advance(10);
    store.advance(5);
    expect(store.revision).to.equal(10);
  });
});

describe('the size of a range', () => {
  it('counts the present keys, and names the key that divides their bytes', async () => {
    const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 1);
    const sizes = { a: 9000, p1: 4000, p2: 10, p3: 10, p4: 3000, p5: 9000, q: 9000 };
    for (const [key, bytes] of Object.entries(sizes)) pair.run(transaction(putting(key, 'x'.repeat(bytes))));
    await pair.keeper.commit();
    pair.run(transaction({ kind: 'delete', range: withPrefix('p5') }, putting('p6', 'x'.repeat(1000))));
    for (const state of [pair.state, pair.memory]) {
      const sizeOf = async (prefix: string, range = withPrefix(prefix)) => {
        const { marks, ...size } = await new ReadView(state, instantClock).sizeOf(range);
        return { ...size, middleKey: middleOf([{ prefix: '', depth: 0 }], marks) };
      };
      expect(await sizeOf('p')).to.deep.equal({ keyCount: 5, bytes: 8030, middleKey: 'p4' });
      expect(await sizeOf('p1')).to.deep.equal({ keyCount: 1, bytes: 4002, middleKey: undefined });
      expect(await sizeOf('z')).to.deep.equal({ keyCount: 0, bytes: 0, middleKey: undefined });
      expect((await sizeOf('', { key: 'p6', end: 'z' })).middleKey).to.equal('q');
    }
  });
});
