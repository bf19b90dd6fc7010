import { expect } from 'chai';
import { constants, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { mkdir, mkdtemp, open, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeDisk } from '../../src/nodejs/disk.js';
import { isDiskFull } from '../../src/runtime/errors.js';
import { NoSpaceError, type Disk } from '../../src/storage/disk.js';
import { onPlatform } from '../support/platform.js';
import { rejection } from '../support/rejection.js';

/** The file behind a descriptor of this process. */
const linkOf = (fd: string): string | undefined => {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`);
  } catch {
    return undefined;
  }
};

// disk-conformance.real.test.ts covers the behaviour that all disks share.
describe('nodeDisk', () => {
  let directory: string;
  let disk: Disk;

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-disk-'));
    disk = nodeDisk(directory);
  });

  afterEach(() => rm(directory, { recursive: true }));

  it('lists no directories', async () => {
    await mkdir(join(directory, 'folder'));
    expect(await disk.list()).to.deep.equal([]);
  });

  it('rejects if the directory is missing', async () => {
    const gone = nodeDisk(join(directory, 'gone'));
    expect(await rejection(gone.list(), Error)).to.have.property('code', 'ENOENT');
    expect(await rejection(gone.syncDirectory(), Error)).to.have.property('code', 'ENOENT');
  });

  it('rejects a write to a full disk with a NoSpaceError that names the file', async () => {
    await symlink('/dev/full', join(directory, 'log'));
    const file = await disk.open('log');
    const error = await rejection(file.write(0, Buffer.from('x')), NoSpaceError);
    expect(error.message).to.equal(`no space left on the disk for ${join(directory, 'log')}`);
    expect(error.cause).to.have.property('code', 'ENOSPC');
    await file.close();
  });

  it('syncs each write of a file that was opened so', async function () {
    // Only Linux shows the flags of an open file.
    if (process.platform !== 'linux') return;
    const file = await disk.open('log', { create: true, syncsEachWrite: true });
    await file.write(0, Buffer.from('x'));
    await file.datasync();
    const descriptors = readdirSync('/proc/self/fd').filter((fd) => linkOf(fd) === join(directory, 'log'));
    const flags = descriptors.map(
      (fd) => /flags:\s*(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))?.[1],
    );
    expect(flags.map((octal) => Number.parseInt(octal!, 8) & constants.O_DSYNC)).to.deep.equal([
      constants.O_DSYNC,
    ]);
    await file.close();
  });

  it('leaves no sync to O_DSYNC outside Linux, where it may not flush the cache of the drive', async () => {
    const file = await onPlatform('darwin', () => disk.open('log', { create: true, syncsEachWrite: true }));
    const other = await open(join(directory, 'log'));
    const handles = Object.getPrototypeOf(other) as { datasync: () => Promise<void> };
    const { datasync } = handles;
    let syncs = 0;
    handles.datasync = function () {
      syncs += 1;
      return datasync.call(this);
    };
    try {
      await file.write(0, Buffer.from('x'));
      await file.datasync();
    } finally {
      handles.datasync = datasync;
      await Promise.all([file.close(), other.close()]);
    }
    expect(syncs).to.equal(1);
  });

  it('does not convert other errors', async () => {
    await mkdir(join(directory, 'folder'));
    expect(await rejection(disk.open('folder'), Error)).to.have.property('code', 'EISDIR');
  });

  it('treats an exhausted quota as a full disk', () => {
    const failed = (code: string) => Object.assign(new Error(code), { code });
    expect(['ENOSPC', 'EDQUOT', 'EIO', 'EFBIG'].map((code) => isDiskFull(failed(code)))).to.deep.equal([
      true,
      true,
      false,
      false,
    ]);
  });
});
