// These tests show which calls are made for macOS. They run on the kernel of this machine, and so cannot show their effect.
import { expect } from 'chai';
import { constants, promises } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { DirectoryInUse, lockDirectory, lockLocally } from '../../src/nodejs/directory-lock.js';
import { directoryContent } from '../../src/nodejs/directory.js';
import { nodeDisk } from '../../src/nodejs/disk.js';
import { openLmdbTable } from '../../src/nodejs/lmdb/table.js';
import { TableBatch, type Table } from '../../src/runtime/table.js';
import { StorageFailure } from '../../src/storage/errors.js';
import { temporaryDirectory, type TemporaryDirectory } from '../system/processes/temporary-directory.js';
import { onPlatform } from '../support/platform.js';
import { rejection } from '../support/rejection.js';
import { withBuiltin } from '../support/replace-builtin.js';

const { open } = promises;
const exclusiveLockFlag = 0x20;

const failure = (code: string): Error => Object.assign(new Error(code), { code });

type Open = (path: string, flags: string | number) => Promise<FileHandle>;

const withOpen = <Result>(platform: NodeJS.Platform, replacement: Open, act: () => Promise<Result>) =>
  onPlatform(platform, () => withBuiltin(promises, 'open', replacement, act));

describe('on macOS', () => {
  let directory: TemporaryDirectory;

  beforeEach(async () => {
    directory = await temporaryDirectory();
  });
  afterEach(() => directory.remove());

  it('a directory that the Finder has shown is still empty', async () => {
    await promises.writeFile(join(directory.path, '.DS_Store'), '');
    expect(await directoryContent(directory.path)).to.deep.equal([]);
    expect(await nodeDisk(directory.path).list()).to.deep.equal([]);
  });

  describe('the lock of a directory', () => {
    /** Imitates `O_EXLOCK`. Without `O_NONBLOCK`, a second caller would wait for ever. */
    function lockingOpen(): Open {
      const holders = new Map<string, FileHandle>();
      return async (path, flags) => {
        expect(flags).to.equal(constants.O_RDONLY | constants.O_NONBLOCK | exclusiveLockFlag);
        if ((holders.get(path)?.fd ?? -1) >= 0) throw failure('EAGAIN');
        const handle = await open(path);
        holders.set(path, handle);
        return handle;
      };
    }

    it('holds although its socket refuses connections, as that of a stopped process does with a full backlog', () =>
      withOpen('darwin', lockingOpen(), async () => {
        const lock = await lockDirectory(directory.path);
        await promises.rm(join(directory.path, 'lock', '1'));
        await promises.writeFile(join(directory.path, 'lock', '1'), '');
        await rejection(lockDirectory(directory.path), DirectoryInUse);
        await lock.release();
        await (await lockDirectory(directory.path)).release();
      }));

    it('has only its socket on a file system without locks', () =>
      withOpen(
        'darwin',
        () => Promise.reject(failure('ENOTSUP')),
        async () => {
          const lock = await lockDirectory(directory.path);
          await rejection(lockDirectory(directory.path), DirectoryInUse);
          await lock.release();
        },
      ));

    it('can be local, and then leaves no file', () =>
      withOpen('darwin', lockingOpen(), async () => {
        const lock = await lockLocally(directory.path, 'certs');
        await rejection(lockLocally(directory.path, 'certs'), DirectoryInUse);
        await lock?.release();
        expect(await promises.readdir(directory.path)).to.deep.equal([]);
      }));
  });

  describe('a commit to a state file', () => {
    let table: Table;

    beforeEach(async () => {
      const options = { create: true, readOnly: false, onDamage: () => undefined };
      table = await openLmdbTable(join(directory.path, 'table'), options);
    });
    afterEach(() => table.close());

    function commit(): Promise<void> {
      const batch = new TableBatch();
      batch.put('key', 'new');
      return table.commit(batch);
    }

    const syncingWith =
      (datasync: () => Promise<void>): Open =>
      async (path, flags) =>
        Object.assign(await open(path, flags), { datasync });

    it('flushes the cache of the drive after its meta page, which Linux does by itself', async () => {
      const synced: string[] = [];
      const observed = syncingWith(() => {
        synced.push(String(table.get('key')));
        return Promise.resolve();
      });
      await withOpen('darwin', observed, commit);
      expect(synced).to.deep.equal(['new']);
      await withOpen('linux', observed, commit);
      expect(synced).to.deep.equal(['new']);
    });

    it('is a failure of the disk if that flush fails, also for lack of space', async () => {
      const failing = syncingWith(() => Promise.reject(failure('ENOSPC')));
      await rejection(withOpen('darwin', failing, commit), StorageFailure);
    });

    it('waits for a descriptor for that flush', async () => {
      const failures = [failure('EMFILE')];
      const scarce: Open = (path, flags) => {
        const error = failures.pop();
        return error === undefined ? open(path, flags) : Promise.reject(error);
      };
      await withOpen('darwin', scarce, commit);
      expect(failures).to.deep.equal([]);
    });
  });
});
