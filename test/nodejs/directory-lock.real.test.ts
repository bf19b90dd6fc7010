import { expect } from 'chai';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, stat, symlink } from 'node:fs/promises';
import { Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DirectoryInUse, lockDirectory, lockLocally } from '../../src/nodejs/directory-lock.js';
import { UnusableDirectory } from '../../src/nodejs/directory.js';
import { nodeDisk } from '../../src/nodejs/disk.js';
import { onPlatform } from '../support/platform.js';
import { rejection } from '../support/rejection.js';
import { DirectoryHolders, firstLine, killHard } from './directory-holders.js';

const racers = 6;

describe('lockDirectory', () => {
  let directory: string;
  const holders = new DirectoryHolders();
  const start = (then: 'hold' | 'end' = 'hold') => holders.start(directory, then);

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'synod-lock-'));
  });

  afterEach(async () => {
    await holders.end();
    await rm(directory, { recursive: true });
  });

  it('gives the lock to one of many concurrent processes', async () => {
    const lines = await Promise.all(Array.from({ length: racers }, () => firstLine(start())));
    expect(lines.filter((line) => line === 'locked\n')).to.have.length(1);
    expect(lines.filter((line) => line.startsWith('in use:'))).to.have.length(racers - 1);
  });

  it('releases the lock when the holder exits, also after kill -9', async () => {
    const holder = start();
    expect(await firstLine(holder)).to.equal('locked\n');
    await rejection(lockDirectory(directory), DirectoryInUse);
    await killHard(holder);
    const lock = await lockDirectory(directory);
    expect(await firstLine(start())).to.match(/^in use:/);
    await lock.release();
  });

  it('gives the lock of a killed holder to one of many concurrent processes', async () => {
    const holder = start();
    await firstLine(holder);
    await killHard(holder);
    const lines = await Promise.all(Array.from({ length: racers }, () => firstLine(start())));
    expect(lines.filter((line) => line === 'locked\n')).to.have.length(1);
  });

  it('gives the lock to one of many concurrent callers in one process', async () => {
    await once(start('end'), 'exit');
    const attempts = Array.from({ length: 40 }, () => lockDirectory(directory));
    const results = await Promise.allSettled(attempts);
    const taken = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    const refused = results.filter(
      (result) => result.status === 'rejected' && result.reason instanceof DirectoryInUse,
    );
    expect([taken.length, refused.length]).to.deep.equal([1, 39]);
    for (const lock of taken) await lock.release();
  });

  it('does not keep a process alive', async () => {
    const child = start('end');
    const exit = once(child, 'exit');
    expect(await firstLine(child)).to.equal('locked\n');
    expect((await exit)[0]).to.equal(0);
  });

  it('can lock again after a release', async () => {
    for (let time = 0; time < 3; time += 1) {
      const lock = await lockDirectory(directory);
      await rejection(lockDirectory(directory), DirectoryInUse);
      await lock.release();
    }
  });

  it('locks every path to a directory and no other directory', async () => {
    const path = join(directory, 'data');
    await mkdir(path);
    await symlink(path, join(directory, 'link'));
    const lock = await lockDirectory(path);
    await rejection(lockDirectory(join(directory, 'link')), DirectoryInUse);
    const other = await lockDirectory(directory);
    await Promise.all([lock.release(), other.release()]);
  });

  it('names the directory and a remedy if the lock is held', async () => {
    const lock = await lockDirectory(directory);
    const { message } = await rejection(lockDirectory(directory), DirectoryInUse);
    expect(message).to.include(`the data directory ${directory} is in use by`);
    expect(message).to.include('Stop that process first, or specify another directory');
    await lock.release();
  });

  it('locks a directory whose path is longer than the address of a socket', async () => {
    const path = join(directory, 'x'.repeat(120), 'y'.repeat(120));
    await mkdir(path, { recursive: true });
    const lock = await lockDirectory(path);
    await rejection(lockDirectory(path), DirectoryInUse);
    await lock.release();
  });

  it('locks such a directory also without /proc, and leaves only the lock in it', async () => {
    const path = join(directory, 'x'.repeat(120), 'y'.repeat(120));
    await mkdir(path, { recursive: true });
    await onPlatform('darwin', async () => {
      const lock = await lockDirectory(path);
      await rejection(lockDirectory(path), DirectoryInUse);
      await lock.release();
      await (await lockDirectory(path)).release();
    });
    expect(await readdir(join(path, 'lock'))).to.deep.equal(['2']);
  });

  it('locks a directory on FUSE only with SYNOD_ALLOW_FUSE=1, which allows no network file system', async () => {
    const fuse = () => Promise.resolve({ type: 0x65735546 });
    const nfs = () => Promise.resolve({ type: 0x6969 });
    try {
      process.env['SYNOD_ALLOW_FUSE'] = '0';
      const { message } = await rejection(lockDirectory(directory, fuse), UnusableDirectory);
      expect(message).to.match(/\(FUSE\).* set SYNOD_ALLOW_FUSE=1/);
      process.env['SYNOD_ALLOW_FUSE'] = '1';
      const lock = await lockDirectory(directory, fuse);
      await rejection(lockDirectory(directory, fuse), DirectoryInUse);
      await lock.release();
      const refusal = await rejection(lockDirectory(directory, nfs), UnusableDirectory);
      expect(refusal.message).to.not.include('SYNOD_ALLOW_FUSE');
    } finally {
      delete process.env['SYNOD_ALLOW_FUSE'];
    }
  });

  it('keeps one name after any number of owners', async () => {
    for (let time = 0; time < 3; time += 1) await (await lockDirectory(directory)).release();
    expect(await readdir(join(directory, 'lock'))).to.deep.equal(['3']);
  });

  it('adds no file to those of the disk', async () => {
    const lock = await lockDirectory(directory);
    expect(await nodeDisk(directory).list()).to.deep.equal([]);
    await lock.release();
  });

  it('rejects if the directory is missing', async () => {
    const gone = join(directory, 'gone', 'further');
    expect(await rejection(lockDirectory(gone), Error)).to.have.property('code', 'ENOENT');
    expect(await readdir(directory)).to.deep.equal([]);
  });

  if (process.platform === 'linux') {
    describe('on Linux', () => {
      /** The name that every release holds. */
      async function nameOf(prefix: string): Promise<string> {
        const { dev, ino } = await stat(directory, { bigint: true });
        return `${prefix}-${dev}-${ino}`;
      }

      /** The kernel prints each zero byte of an address as `@`. */
      const isBound = async (name: string): Promise<boolean> =>
        (await readFile('/proc/net/unix', 'utf8')).includes(` ${`@${name}`.padEnd(108, '@')}\n`);

      it('holds an abstract address until the release of the lock', async () => {
        const lock = await lockDirectory(directory);
        expect(await isBound(await nameOf('synod'))).to.equal(true);
        await lock.release();
        expect(await isBound(await nameOf('synod'))).to.equal(false);
      });

      it('gives up the address before the socket that keeps the inode number from a new directory', async () => {
        const address = ` @${await nameOf('synod')}@`;
        const lock = await lockDirectory(directory);
        const close = Reflect.get(Server.prototype, 'close');
        const boundAfterClose: boolean[] = [];
        Server.prototype.close = function (this: Server, callback) {
          close.call(this, callback);
          boundAfterClose.push(readFileSync('/proc/net/unix', 'utf8').includes(address));
          return this;
        };
        await lock.release().finally(() => (Server.prototype.close = close));
        expect(boundAfterClose).to.deep.equal([false, false]);
      });

      it('is excluded by a process that holds only that address', async () => {
        const holder = start();
        expect(await firstLine(holder)).to.equal('locked\n');
        await rm(join(directory, 'lock'), { recursive: true });
        await rejection(lockDirectory(directory), DirectoryInUse);
        await killHard(holder);
        await (await lockDirectory(directory)).release();
      });

      it('excludes a process that sees only that address', async () => {
        const lock = await lockDirectory(directory);
        await rm(join(directory, 'lock'), { recursive: true });
        expect(await firstLine(start())).to.match(/^in use:/);
        await lock.release();
      });

      it('does not pass the address on to a child process', async () => {
        const other = join(directory, 'other');
        await mkdir(other);
        const lock = await lockDirectory(directory);
        expect(await firstLine(holders.start(other, 'hold'))).to.equal('locked\n');
        await lock.release();
        expect(await isBound(await nameOf('synod'))).to.equal(false);
      });

      it('locks locally for one purpose, and tolerates a second release', async () => {
        const first = await lockLocally(directory, 'certs');
        await first?.release();
        const second = await lockLocally(directory, 'certs');
        await first?.release();
        expect(await isBound(await nameOf('synod-certs'))).to.equal(true);
        await rejection(lockLocally(directory, 'certs'), DirectoryInUse);
        await second?.release();
      });
    });
  }
});
