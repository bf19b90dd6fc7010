import { expect } from 'chai';
import { promises } from 'node:fs';
import { diskSpace } from '../../src/nodejs/disk-space.js';
import { nodeDisk } from '../../src/nodejs/disk.js';
import { isNearlyFull } from '../../src/nodejs/lmdb/file-check.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { rejection } from '../support/rejection.js';
import { withBuiltin } from '../support/replace-builtin.js';

/** virtiofs reports the size of a transfer as `bsize`, and counts smaller blocks. */
const virtiofs = { bsize: 2 ** 20, blocks: 1000, bavail: 10 };

const withStatfs = <Result>(reported: object, act: () => Promise<Result>): Promise<Result> =>
  withBuiltin(promises, 'statfs', () => Promise.resolve(reported), act);

describe('the space of a disk', () => {
  let directory: TemporaryDirectory;

  beforeEach(async () => {
    directory = await temporaryDirectory();
  });
  afterEach(() => directory.remove());

  it('is counted in the unit that Node.js reports as frsize', async () => {
    await withStatfs({ ...virtiofs, frsize: 512 }, async () => {
      expect(await nodeDisk(directory.path).freeBytes!()).to.equal(5120);
      expect(await isNearlyFull(`${directory.path}/table`)).to.equal(true);
      expect(await diskSpace(directory.path)).to.deep.equal({ freeBytes: 5120, sizeBytes: 512_000 });
    });
  });

  it('is counted in bsize if Node.js reports no frsize', async () => {
    const space = await withStatfs(virtiofs, () => diskSpace(directory.path));
    expect(space.freeBytes).to.equal(10 * virtiofs.bsize);
  });

  it('is unknown for a missing directory', async () => {
    const error = await rejection(diskSpace(`${directory.path}/missing`), Error);
    expect(error).to.have.property('code', 'ENOENT');
  });
});
