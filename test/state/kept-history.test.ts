import { expect } from 'chai';
import { largeLimitsFor, limitsFor } from '../../src/replica/limits.js';
import { untilCompacted } from '../../src/state/mvcc/history.js';
import { withPrefix } from '../../src/state/mvcc/key-range.js';
import { DrivenState, putting, transaction } from './driven-state.js';

const value = 'v'.repeat(50_000);

function limitedTo(quotaBytes: number, historyBytes = 200_000, stateVersion?: number) {
  const driven = new DrivenState(stateVersion);
  const setLimit = (bytes: number) =>
    driven.apply({ kind: 'set-limits', quotaBytes, historyBytes: bytes, isDefault: false });
  setLimit(historyBytes);
  const update = () =>
    Array.from({ length: 30 }, () => driven.run(transaction(putting('key', value)))).at(-1);
  const compact = () => driven.run({ kind: 'compact', revision: driven.state.versions.revision });
  return { driven, update, compact, setLimit };
}

describe('the history', () => {
  it('has a limit until the first compaction, and none afterwards, in state version 18', () => {
    const { driven, update, compact } = limitedTo(0, 200_000, 18);
    update();
    expect(driven.state.versions.compactRevision).to.be.above(20);
    compact();
    driven.apply({ kind: 'set-limits', quotaBytes: 0, historyBytes: 100_000, isDefault: false });
    driven.reload();
    update();
    expect(driven.state.versions).to.include({ compactRevision: 31, revision: 61 });
  });

  it('counts against the quota once it is kept, until a compaction clears the alarm', () => {
    const { driven, update, compact } = limitedTo(1e6, untilCompacted);
    expect(update()).to.include({ outcome: 'no-space' });
    compact();
    expect(driven.state.limits.isFull).to.equal(false);
  });

  it('frees the quota if the last revision has deleted everything', () => {
    const { driven, compact } = limitedTo(1e6, untilCompacted);
    for (let key = 0; key < 30; key += 1) driven.run(transaction(putting(String(key), value)));
    expect(driven.state.limits.isFull).to.equal(true);
    driven.run(transaction({ kind: 'delete', range: { ...withPrefix(''), key: '0' } }));
    compact();
    expect(driven.state.limits.isFull).to.equal(false);
  });
});

describe('the history of a compacted store', () => {
  function compacted(...limits: Parameters<typeof limitedTo>) {
    const limited = limitedTo(...limits);
    limited.driven.run(transaction(putting('key', value)));
    limited.compact();
    return limited;
  }

  it('fills four fifths of the quota with the keys, and raises no alarm', () => {
    const { driven, update } = compacted(1e6);
    update();
    driven.reload();
    update();
    expect(driven.state.versions.revision).to.equal(62);
    expect(driven.state.versions.historyBytes).to.be.within(600_000, 750_000);
  });

  it('stays whole while it fits into the quota', () => {
    const { driven, update } = compacted(2.5e6);
    update();
    expect(driven.state.versions).to.include({ compactRevision: 2, revision: 32 });
  });

  it('yields to a burst in one slot, and to a write that needs most of the quota', () => {
    const { driven } = compacted(1e6);
    const puts = [
      ...Array.from({ length: 50 }, () => putting('key', value)),
      putting('large', value.repeat(18)),
    ];
    const commands = puts.map((put) => driven.issue(transaction(put)));
    driven.state.apply(driven.state.applied! + 1, commands);
    expect(driven.state.versions.revision).to.equal(53);
    expect(driven.state.limits.isFull).to.equal(false);
  });

  it('keeps the limit of a new store when keys fill the quota, and without a quota', () => {
    for (const quotaBytes of [110_000, 0]) {
      const { driven, update } = compacted(quotaBytes, 400_000);
      update();
      expect(driven.state.versions.revision).to.equal(32);
      expect(driven.state.versions.historyBytes).to.be.within(300_000, 400_000);
    }
  });

  it('is kept for as long as a member asks for that', () => {
    const { driven, update, setLimit } = compacted(1e6);
    setLimit(untilCompacted);
    expect(update()).to.include({ outcome: 'no-space' });
    expect(driven.state.versions.compactRevision).to.equal(2);
    setLimit(200_000);
    expect(driven.state.limits.isFull).to.equal(false);
    update();
    expect(driven.state.limits.isFull).to.equal(false);
  });

  it('leaves room for writes when a member begins to keep it', () => {
    const { driven, update, setLimit } = compacted(1e6);
    update();
    setLimit(untilCompacted);
    for (let count = 0; count < 4; count += 1) driven.run(transaction(putting('key', value)));
    expect(driven.state.limits.isFull).to.equal(false);
  });

  it('no longer keeps the alarm raised after the upgrade to state version 19', () => {
    const { driven, update } = compacted(1e6, 200_000, 18);
    expect(update()).to.include({ outcome: 'no-space' });
    driven.apply({ kind: 'raise-version', stateVersion: 19 });
    expect(driven.state.limits.isFull).to.equal(false);
    expect(driven.state.versions.historyBytes).to.be.above(600_000);
    update();
    expect(driven.state.limits.isFull).to.equal(false);
  });

  it('stays after a restore until the flags of the new members are known', () => {
    const { driven, setLimit } = compacted(1e6, untilCompacted);
    driven.state.beginCluster();
    driven.apply({ kind: 'open-session', idOffset: 0 });
    expect(driven.state.historyLimitBytes).to.equal(untilCompacted);
    setLimit(200_000);
    expect(driven.state.historyLimitBytes).to.be.within(700_000, 750_000);
  });
});

describe('the default quota', () => {
  const inMemory = { heapBytes: 2 ** 29, quotaBytes: 0 };
  const quotaOf = (disks: (number | undefined)[], now = { usedBytes: 0, quotaBytes: 0 }) =>
    largeLimitsFor(
      disks.map((diskBytes) => ({ ...inMemory, diskBytes })),
      now,
    ).quotaBytes;

  it('is a fifth of the smallest disk, and at most 32 GiB', () => {
    expect([quotaOf([1e12, 5e10]), quotaOf([1e12])]).to.deep.equal([1e10, 2 ** 35]);
  });

  it('fits the heap of a member without a disk', () => {
    expect(quotaOf([1e12, undefined])).to.equal(limitsFor([inMemory]).quotaBytes);
  });

  it('does not shrink below the data', () => {
    expect(quotaOf([5e9], { usedBytes: 2e9, quotaBytes: 4e9 })).to.equal(4e9);
    expect(quotaOf([5e9], { usedBytes: 5e8, quotaBytes: 4e9 })).to.equal(1e9);
  });
});
