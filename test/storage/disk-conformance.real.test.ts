import { expect } from 'chai';
import * as fc from 'fast-check';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeDisk } from '../../src/nodejs/disk.js';
import { seededRandom } from '../../src/runtime/random.js';
import { SimulatedDisk } from '../../src/sim/disk/disk.js';
import type { Disk, DiskFile } from '../../src/storage/disk.js';
import { rejection } from '../support/rejection.js';
import { SyncedOnlyDisk } from '../support/synced-only-disk.js';

interface Fixture {
  readonly disk: Disk;
  /** Opens the same directory as the next process does. */
  readonly reopen: () => Disk;
  readonly cleanUp: () => Promise<void>;
}

const onNode = async (wrap: (disk: Disk) => Disk): Promise<Fixture> => {
  const directory = await mkdtemp(join(tmpdir(), 'synod-disk-'));
  const reopen = () => wrap(nodeDisk(directory));
  return { disk: reopen(), reopen, cleanUp: () => rm(directory, { recursive: true }) };
};

const simulated = (wrap: (disk: Disk) => Disk): Promise<Fixture> => {
  const disk = new SimulatedDisk(seededRandom(1));
  return Promise.resolve({ disk: wrap(disk), reopen: () => wrap(disk), cleanUp: () => Promise.resolve() });
};

const unwrapped = (disk: Disk): Disk => disk;
const syncedOnly = (disk: Disk): Disk => new SyncedOnlyDisk(disk);

const fixtures: Readonly<Record<string, () => Promise<Fixture>>> = {
  'over node:fs': () => onNode(unwrapped),
  simulated: () => simulated(unwrapped),
  'that loses unsynced data, over the simulated one': () => simulated(syncedOnly),
  'that loses unsynced data, over node:fs': () => onNode(syncedOnly),
};

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

for (const [description, makeFixture] of Object.entries(fixtures)) {
  describe(`a disk ${description}`, () => {
    let fixture: Fixture;
    let disk: Disk;
    const open: DiskFile[] = [];

    beforeEach(async () => {
      fixture = await makeFixture();
      disk = fixture.disk;
    });

    afterEach(async () => {
      for (const file of open.splice(0)) await file.close();
      await fixture.cleanUp();
    });

    const opened = async (name: string): Promise<DiskFile> => {
      const file = await disk.open(name);
      open.push(file);
      return file;
    };

    const create = async (name: string, content = ''): Promise<DiskFile> => {
      const file = await disk.open(name, { create: true });
      open.push(file);
      await file.write(0, Buffer.from(content));
      return file;
    };

    const contentOf = async (name: string, from = disk): Promise<string> => {
      const file = await from.open(name);
      const content = text(await file.read(0, 1_000));
      await file.close();
      return content;
    };

    it('writes at given offsets, in any order', async () => {
      const file = await create('log');
      await file.write(6, Buffer.from('world'));
      await file.write(0, Buffer.from('hello '));
      await file.write(0, Buffer.from('J'));
      expect(await contentOf('log')).to.equal('Jello world');
      expect(await file.size()).to.equal(11);
    });

    it('fills gaps with zeros', async () => {
      const file = await create('log');
      await file.write(3, Buffer.from('x'));
      expect([...(await file.read(0, 10))]).to.deep.equal([0, 0, 0, 120]);
    });

    it('reads from an offset, and fewer bytes at the end of the file', async () => {
      const file = await create('log', '0123456789');
      expect(text(await file.read(2, 3))).to.equal('234');
      expect(text(await file.read(8, 10))).to.equal('89');
      expect(await file.read(10, 5)).to.have.length(0);
      expect(await file.read(700, 5)).to.have.length(0);
    });

    it('writes only the given part of a larger buffer', async () => {
      const file = await create('log');
      await file.write(0, Buffer.from('0123456789').subarray(3, 6));
      expect(text(await file.read(0, 100))).to.equal('345');
    });

    it('is not affected by later changes of the written buffer', async () => {
      const file = await create('log');
      const bytes = Buffer.from('first');
      await file.write(0, bytes);
      bytes.fill('x');
      expect(text(await file.read(0, 100))).to.equal('first');
    });

    it('completes large writes', async () => {
      const file = await create('log');
      const bytes = Buffer.alloc(3 * 1024 * 1024, 'positioned');
      await file.write(5, bytes);
      expect(Buffer.compare(await file.read(5, bytes.length + 1), bytes)).to.equal(0);
      await file.datasync();
      expect(Buffer.compare(await file.read(5, bytes.length + 1), bytes)).to.equal(0);
    });

    it('opens an existing file without truncating it', async () => {
      await create('log', 'kept');
      const file = await opened('log');
      expect(text(await file.read(0, 100))).to.equal('kept');
      await file.write(4, Buffer.from('!'));
      expect(await contentOf('log')).to.equal('kept!');
    });

    it('rejects opening a missing file without create', async () => {
      expect(await rejection(disk.open('log'), Error)).to.have.property('code', 'ENOENT');
      expect(await disk.list()).to.deep.equal([]);
    });

    it('truncates files, and extends them with zeros', async () => {
      const file = await create('log', '0123456789');
      await file.truncate(4);
      expect(text(await file.read(0, 100))).to.equal('0123');
      expect(await file.size()).to.equal(4);
      await file.truncate(6);
      expect([...(await file.read(4, 100))]).to.deep.equal([0, 0]);
      await file.write(8, Buffer.from('x'));
      expect([...(await file.read(4, 100))]).to.deep.equal([0, 0, 0, 0, 120]);
    });

    it('replaces an existing file by a rename', async () => {
      await create('fresh', 'new');
      await create('current', 'old');
      await disk.rename('fresh', 'current');
      expect(await disk.list()).to.deep.equal(['current']);
      expect(await contentOf('current')).to.equal('new');
    });

    it('keeps a file usable that is renamed or removed while open', async () => {
      const file = await create('log', 'a');
      await disk.rename('log', 'moved');
      await file.write(1, Buffer.from('b'));
      await file.datasync();
      expect(await contentOf('moved')).to.equal('ab');
      await disk.remove('moved');
      await disk.syncDirectory();
      expect(text(await file.read(0, 10))).to.equal('ab');
    });

    it('removes and renames files, and rejects missing ones', async () => {
      await create('log');
      await disk.remove('log');
      expect(await disk.list()).to.deep.equal([]);
      expect(await rejection(disk.remove('log'), Error)).to.have.property('code', 'ENOENT');
      expect(await rejection(disk.rename('log', 'other'), Error)).to.have.property('code', 'ENOENT');
    });

    it('creates an empty file under the name of a removed one', async () => {
      await create('log', 'old');
      await disk.remove('log');
      await create('log');
      expect(await contentOf('log')).to.equal('');
    });

    it('lists files by name', async () => {
      for (const name of ['b', 'a', 'c']) await create(name);
      expect(await disk.list()).to.deep.equal(['a', 'b', 'c']);
    });

    it('rejects operations on a closed file', async () => {
      const file = await disk.open('log', { create: true });
      await file.close();
      await rejection(file.write(0, Buffer.from('x')), Error);
      await rejection(file.datasync(), Error);
    });

    it('returns synced data to the next process', async () => {
      const file = await create('draft', 'synced');
      await file.datasync();
      await disk.rename('draft', 'final');
      await create('gone', 'x');
      await disk.remove('gone');
      await disk.syncDirectory();
      const next = fixture.reopen();
      expect(await next.list()).to.deep.equal(['final']);
      expect(await contentOf('final', next)).to.equal('synced');
    });

    it('behaves like a byte array for random operations', async () => {
      const offset = fc.nat(1_600);
      const action = fc.oneof(
        fc.record({ kind: fc.constant('write' as const), offset, length: fc.nat(900), fill: fc.nat(255) }),
        fc.record({ kind: fc.constant('truncate' as const), length: offset }),
        fc.record({ kind: fc.constant('read' as const), offset, length: fc.nat(1_600) }),
        fc.record({ kind: fc.constant('datasync' as const) }),
        fc.record({ kind: fc.constant('reopen' as const) }),
      );
      let runs = 0;
      await fc.assert(
        fc.property(fc.array(action, { maxLength: 25 }), async (actions) => {
          runs += 1;
          let file = await create(`run-${runs}`);
          let expected = Buffer.alloc(0);
          for (const step of actions) {
            if (step.kind === 'write') {
              const bytes = Buffer.alloc(step.length, step.fill);
              await file.write(step.offset, bytes);
              if (step.length > 0) expected = extended(expected, step.offset + step.length);
              bytes.copy(expected, step.offset);
            } else if (step.kind === 'truncate') {
              await file.truncate(step.length);
              expected = extended(expected, step.length).subarray(0, step.length);
            } else if (step.kind === 'datasync') {
              await file.datasync();
            } else if (step.kind === 'reopen') {
              file = await opened(`run-${runs}`);
            } else {
              const read = await file.read(step.offset, step.length);
              const wanted = expected.subarray(step.offset, step.offset + step.length);
              expect(Buffer.compare(read, wanted)).to.equal(0);
            }
            expect(await file.size()).to.equal(expected.length);
          }
          expect(Buffer.compare(await file.read(0, 4_000), expected)).to.equal(0);
        }),
        { numRuns: 60 },
      );
    });
  });
}

/** A copy that has at least `length` bytes. */
function extended(bytes: Buffer, length: number): Buffer<ArrayBuffer> {
  const copy = Buffer.alloc(Math.max(bytes.length, length));
  bytes.copy(copy);
  return copy;
}
