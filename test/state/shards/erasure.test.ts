import { expect } from 'chai';
import { Phase, Step } from '../../../gen/synod/shard/v1/state.js';
import { mapCommand } from '../../../src/replica/shards/local-group.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { ReadExpired } from '../../../src/runtime/table.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import type { Result } from '../../../src/state/operation.js';
import { usedBytes } from '../../../src/state/quotas/quota.js';
import { ReadView } from '../../../src/state/reads/read-view.js';
import { bytesOf, instantClock, PairedStates, textOf } from '../../replica/state-file/paired-states.js';
import { putting, transaction } from '../driven-state.js';
import { groupNamed, moveNumber } from './two-groups.js';

const move = moveNumber(1);
const moved = { key: move.start, end: move.end };
/** More than two commands erase, and more than a deletion needs to be deferred. */
const keyCount = 2100;
const keyOf = (index: number) => `a${String(index).padStart(4, '0')}`;

/** Group 1 keeps its history. It has written the keys of the move twice, in transactions with a key that stays. */
async function released(stateVersion = 14, beforeMove?: (pair: PairedStates) => void) {
  const pair = new PairedStates(new SimulatedDisk(seededRandom(1)), 100_000, stateVersion);
  pair.run({ kind: 'compact', revision: 1 });
  for (const value of ['old', 'new'])
    for (let start = 0; start < keyCount; start += 100) {
      const puts = Array.from({ length: 100 }, (_, index) =>
        putting(keyOf(start + index), value.padEnd(200)),
      );
      pair.run(transaction(...puts, putting('stays', `${value} ${start}`)));
    }
  await pair.keeper.commit();
  beforeMove?.(pair);
  const command = mapCommand({ $case: 'join', value: { groups: [groupNamed('two')] } }, groupNamed('one'));
  pair.apply({ kind: 'shard', command });
  const step = (next: Step) => {
    const kind = { $case: 'step', value: { move, step: next, piece: undefined } } as const;
    const applied = pair.apply({ kind: 'shard', command: { kind } }) as Extract<Result, { kind: 'sharded' }>;
    return applied.result.holding!.phase;
  };
  for (const next of [Step.BEGIN, Step.FREEZE, Step.RELEASE]) step(next);
  const drop = () => {
    for (let count = 0; step(Step.DROP) !== Phase.DROPPED; count += 1) expect(count).to.be.below(20);
  };
  return { pair, step, drop };
}

describe('the keys that a move leaves behind', () => {
  it('are freed with their history, which the other keys keep', async () => {
    const { pair, drop } = await released();
    const historyOfRest = () =>
      Array.from({ length: 43 }, (_, index) => textOf(pair.store.get('stays', { revision: 1 + index })));
    const [before, { compactRevision }] = [historyOfRest(), pair.store];
    pair.apply({ kind: 'set-limits', quotaBytes: 500_000, historyBytes: 1, isDefault: false });
    pair.run(transaction(putting('more', '')));
    expect(pair.state.limits.isFull).to.equal(true);
    drop();
    expect([pair.store.versionCount, pair.state.limits.isFull]).to.deep.equal([42, false]);
    expect(usedBytes(pair.store)).to.be.below(10_000);
    const steps = [
      () => pair.restart(),
      () => pair.keeper.commit(),
      () => pair.restart(),
      () => pair.expectNoLeak(),
      () => pair.transfer(),
    ];
    for (const step of steps) {
      await step();
      pair.expectSame();
      expect([historyOfRest(), pair.store.compactRevision]).to.deep.equal([before, compactRevision]);
    }
    pair.memory.versions.backend.purge(Infinity);
    expect([...pair.memory.versions.changes(1)]).to.have.lengthOf(42);
    pair.run({ kind: 'compact', revision: 30 });
    pair.expectSame();
  });

  it('are not freed a second time by a compaction after a restart', async () => {
    const { pair, drop } = await released();
    drop();
    await pair.keeper.commit();
    await pair.restart();
    pair.run({ kind: 'compact', revision: pair.store.revision });
    expect(pair.store.versionCount).to.equal(1);
    pair.expectSame();
  });

  it('stay readable for earlier readers, which fail once they have paused for too long', async () => {
    const { pair, drop } = await released();
    const [snapshot, expected] = [pair.state.snapshot(), bytesOf(pair.memory.snapshot())];
    const later = new ReadView(pair.state, instantClock).laterReader(pair.store.revision)!;
    const readers = [
      () => expect(bytesOf(snapshot)).to.equal(expected),
      () => expect([...later.pages(moved, false)].flat()).to.have.lengthOf(keyCount),
    ];
    drop();
    pair.store.backend.purge(Infinity);
    for (const read of readers)
      for (let commit = 0; commit < 3; commit += 1) {
        await pair.keeper.commit();
        read();
        pair.store.backend.expireHolds();
        // Only this reader holds the keys now, but the other one has not expired.
        expect(pair.store.backend.purgeable).to.deep.equal([]);
      }
    await pair.expectNoLeak();
    for (const read of readers) expect(read).to.throw(ReadExpired);
  });

  it('are purged only after a deferred deletion has written its tombstones', async () => {
    const { pair, drop } = await released(14, (before) =>
      before.run(transaction({ kind: 'delete', range: { key: keyOf(10), end: 'z' } })),
    );
    expect(pair.store.backend.deletions).to.have.lengthOf(1);
    drop();
    await pair.expectNoLeak();
    pair.expectSame();
  });

  it('are all freed if the state version rises in the middle of their deletion', async () => {
    const { pair, step, drop } = await released(13);
    step(Step.DROP);
    pair.apply({ kind: 'raise-version', stateVersion: 14 });
    drop();
    expect(pair.store.versionCount).to.equal(42);
    await pair.expectNoLeak();
  });

  it('stay in the history before state version 14', async () => {
    const { pair, drop } = await released(13);
    drop();
    expect(pair.store.versionCount).to.equal(42 + 3 * keyCount);
  });

  it('shrink the file at a defragmentation', async () => {
    const { pair, drop } = await released();
    const { fileBytes } = pair.store.backend.table!;
    drop();
    await pair.keeper.defragment();
    expect(pair.store.backend.table!.fileBytes).to.be.below(fileBytes / 10);
  });
});
