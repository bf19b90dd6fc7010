import { expect } from 'chai';
import { chmod, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openDirectory, UnusableDirectory } from '../../src/nodejs/directory.js';
import { DirectoryInUse, lockDirectory } from '../../src/nodejs/directory-lock.js';
import { recoveryRows } from '../storage/format-page.js';
import { rejection } from '../support/rejection.js';
import { DirectoryHolders, firstLine, killHard } from './directory-holders.js';

const unprivilegedUser = 65_534;

/** Runs `act` as an unprivileged user, because root ignores permission bits. */
async function withoutPrivileges<Result>(act: () => Promise<Result>): Promise<Result> {
  if (process.getuid?.() !== 0) return act();
  process.seteuid!(unprivilegedUser);
  try {
    return await act();
  } finally {
    process.seteuid!(0);
  }
}

/** One test for each row of the table in docs/internals/storage-format.md. Each test receives an empty directory. */
const recovery: Readonly<Record<string, (parent: string) => Promise<void>>> = {
  'no directory: it is created, and its entry synced': async (parent) => {
    const synced: string[] = [];
    const sync = (path: string): Promise<void> => {
      synced.push(path);
      return Promise.resolve();
    };
    const disk = await openDirectory(join(parent, 'a', 'b'), sync);
    expect(await disk.list()).to.deep.equal([]);
    expect(await readdir(join(parent, 'a', 'b'))).to.deep.equal([]);
    expect(synced).to.deep.equal([join(parent, 'a'), parent]);
    await openDirectory(join(parent, 'a', 'b'), sync);
    expect(synced).to.deep.equal([join(parent, 'a'), parent, join(parent, 'a')]);
  },
  'a file in place of the directory: the start is refused with the reason': async (parent) => {
    const file = join(parent, 'file');
    await writeFile(file, '');
    for (const path of [file, join(file, 'data')]) {
      const { message } = await rejection(openDirectory(path), UnusableDirectory);
      expect(message).to.equal(
        `the data directory ${path} is not a directory, or one of its parents is not. Specify a directory`,
      );
    }
  },
  'a directory without write permission: the start is refused with the reason': async (parent) => {
    await mkdir(join(parent, 'data'));
    await chmod(join(parent, 'data'), 0o555);
    const open = () => openDirectory(join(parent, 'data'));
    const { message } = await rejection(withoutPrivileges(open), UnusableDirectory);
    expect(message).to.match(
      /data is not readable and writable by this user\. Change its owner or permissions/,
    );
  },
  'a directory that another process uses: the start is refused with the reason': async (parent) => {
    expect(await firstLine(holders.start(parent))).to.equal('locked\n');
    const { message } = await rejection(lockDirectory(parent), DirectoryInUse);
    expect(message).to.equal(
      `the data directory ${parent} is in use by another process. Stop that process first, or specify another directory`,
    );
  },
  'a directory on a network file system: the start is refused with the reason': async (parent) => {
    const nfs = () => Promise.resolve({ type: 0x6969 });
    const { message } = await rejection(lockDirectory(parent, nfs), UnusableDirectory);
    expect(message).to.match(
      /may be shared with other machines \(NFS\), so it cannot be locked\. Use a directory on/,
    );
    expect(await readdir(parent)).to.deep.equal([]);
  },
  'the lock of a killed process: the next process takes it': async (parent) => {
    const holder = holders.start(parent);
    expect(await firstLine(holder)).to.equal('locked\n');
    await killHard(holder);
    await (await lockDirectory(parent)).release();
  },
  'a probe file: the start removes it': async (parent) => {
    await writeFile(join(parent, '.probe'), '');
    expect(await (await openDirectory(parent)).list()).to.deep.equal([]);
  },
};

const holders = new DirectoryHolders();

describe('openDirectory and lockDirectory', () => {
  let parent: string;

  beforeEach(async () => {
    parent = await mkdtemp(join(tmpdir(), 'synod-directory-'));
    await chmod(parent, 0o755);
  });

  afterEach(async () => {
    await holders.end();
    await rm(parent, { recursive: true });
  });

  for (const [row, test] of Object.entries(recovery)) it(row, () => test(parent));

  it('cover every row of docs/internals/storage-format.md', () => {
    expect(Object.keys(recovery)).to.have.members(recoveryRows('## The directory'));
  });

  it('open an existing directory without changing its files', async () => {
    await writeFile(join(parent, 'log'), 'kept');
    const disk = await openDirectory(parent);
    expect(await disk.list()).to.deep.equal(['log']);
    expect(await (await openDirectory(parent)).list()).to.deep.equal(['log']);
  });

  it('resolve relative paths', async () => {
    const before = process.cwd();
    process.chdir(parent);
    const disk = await openDirectory('data').finally(() => process.chdir(before));
    await (await disk.open('log', { create: true })).close();
    expect(await readdir(join(parent, 'data'))).to.deep.equal(['log']);
  });

  it('reject a directory that cannot be created', async () => {
    await chmod(parent, 0o555);
    const open = () => openDirectory(join(parent, 'data'));
    const { message } = await rejection(withoutPrivileges(open), UnusableDirectory);
    expect(message).to.match(/is not readable and writable by this user/);
    await chmod(parent, 0o755);
  });

  it('accept a parent directory that the user may not list', async () => {
    const unlistable = join(parent, 'unlistable');
    await mkdir(join(unlistable, 'data'), { recursive: true });
    await chmod(join(unlistable, 'data'), 0o777);
    await chmod(unlistable, 0o311);
    await withoutPrivileges(() => openDirectory(join(unlistable, 'data')));
    await chmod(unlistable, 0o755);
  });

  it('report the cause of any other failure', async () => {
    const path = join(parent, 'x'.repeat(300));
    const { message } = await rejection(openDirectory(path), UnusableDirectory);
    expect(message).to.match(/cannot be used: ENAMETOOLONG/);
  });
});
