import { expect } from 'chai';
import { largeLimitsFor, limitsFor } from '../../src/replica/limits.js';
import { untilCompacted } from '../../src/state/mvcc/history.js';
import { withPrefix } from '../../src/state/mvcc/key-range.js';
import { DrivenState, putting, transaction } from './driven-state.js';

const value = 'v'.repeat(50_000);

function limitedTo(quotaBytes: number, historyBytes = 200_000) {
  const driven = new DrivenState();
  driven.apply({ kind: 'set-limits', quotaBytes, historyBytes, isDefault: false });
  const update = () =>
    Array.from({ length: 30 }, () => driven.run(transaction(putting('key', value)))).at(-1);
  const compact = () => driven.run({ kind: 'compact', revision: driven.state.versions.revision });
  return { driven, update, compact };
}

describe('the history', () => {
  it('has a limit until the first compaction, and none afterwards', () => {
    const { driven, update, compact } = limitedTo(0);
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
