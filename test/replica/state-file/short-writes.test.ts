import { constants } from 'node:os';
import { expect } from 'chai';
import { withoutShortWrites } from '../../../src/nodejs/lmdb/short-writes.js';

const { EIO, ENOSPC, EACCES } = constants.errno;

/** Returns the reported code, and the number of commits. The last code and the last state of the disk repeat. */
async function outcomeOf(codes: readonly (number | null)[], isFull: readonly boolean[]) {
  let commits = 0;
  const commit = () => {
    const code = codes[Math.min(commits++, codes.length - 1)] ?? null;
    return Promise.resolve(code === null ? null : { code, message: '' });
  };
  const response = await withoutShortWrites(commit, () => isFull[Math.min(commits, isFull.length) - 1]!);
  return [response?.code, commits];
}

describe('a commit to LMDB that fails with EIO', () => {
  it('counts as a lack of space if the disk is full, now or after a retry', async () => {
    expect(await outcomeOf([EIO], [true])).to.deep.equal([ENOSPC, 1]);
    expect(await outcomeOf([EIO], [false, true])).to.deep.equal([ENOSPC, 2]);
  });

  it('succeeds if another process has freed space', async () => {
    expect(await outcomeOf([EIO, null], [false])).to.deep.equal([undefined, 2]);
  });

  it('is a failure of the disk if it repeats, and no other error is retried', async () => {
    expect(await outcomeOf([EIO], [false])).to.deep.equal([EIO, 4]);
    expect(await outcomeOf([EACCES], [true])).to.deep.equal([EACCES, 1]);
  });
});
