import { expect } from 'chai';
import { crc32 } from 'node:zlib';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { NoSpaceError, type Disk } from '../../../src/storage/disk.js';
import { StorageDamage, StorageFailure } from '../../../src/storage/errors.js';
import { beginSnapshotFile, SnapshotFiles } from '../../../src/storage/snapshots/files.js';
import { atEveryCrash } from '../../support/crash-points.js';
import { rejection } from '../../support/rejection.js';
import { codeBlock, hexLines, recoveryRows } from '../format-page.js';

const chunkLimit = 256 * 1024;
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
const emptyDisk = () => new SimulatedDisk(seededRandom(3));

async function save(
  disk: Disk,
  through: number | undefined,
  ...chunks: readonly string[]
): Promise<SnapshotFiles> {
  const files = await SnapshotFiles.open(disk);
  const writer = await files.begin(through);
  for (const chunk of chunks) await writer.write(Buffer.from(chunk));
  await writer.commit();
  return files;
}

const saved = async (saving: Promise<SnapshotFiles>): Promise<void> => {
  await saving;
};

async function contentOf(disk: Disk, through: number | undefined): Promise<string[]> {
  const files = await SnapshotFiles.open(disk);
  const chunks: string[] = [];
  for await (const chunk of files.read(through)) chunks.push(text(chunk));
  return chunks;
}

const throughs = (files: SnapshotFiles): (number | undefined)[] => files.list().map(({ through }) => through);
const name = (number: number): string => `snapshot-${String(number).padStart(16, '0')}`;

async function saveOrCancel(files: SnapshotFiles): Promise<void> {
  const writer = await files.begin(6);
  try {
    await writer.write(Buffer.alloc(350, 'x'));
    await writer.commit();
  } catch (error) {
    await rejection(writer.write(Buffer.from('after that')), Error);
    await writer.cancel();
    throw error;
  }
}

/** Expects StorageDamage when reading each damaged copy of `disk`. */
async function expectAllRejected(
  disk: SimulatedDisk,
  damages: ((copy: SimulatedDisk) => void)[],
): Promise<void> {
  for (const damage of damages) {
    const copy = disk.clone();
    damage(copy);
    const error = await rejection(contentOf(copy, 6), StorageDamage);
    expect(error.file).to.equal(name(7));
    expect(error.message).to.match(
      /: (at byte [0-9]+: )?.+\. (The snapshot is not used|Read it with the version)/,
    );
  }
}

async function rejectsAnyChange(): Promise<void> {
  const disk = emptyDisk();
  const files = await save(disk, 6, 'abc', 'd');
  const bytes = disk.fileContent(name(7));
  expect(files.list()).to.deep.equal([{ through: 6, bytes: bytes.length }]);
  const places = Array.from(bytes, (_, index) => index);
  await expectAllRejected(
    disk,
    places.flatMap((byte) =>
      [0, 1, 2, 3, 4, 5, 6, 7].map((bit) => (copy) => copy.flipBit(name(7), byte, bit)),
    ),
  );
  await expectAllRejected(
    disk,
    places.map((length) => (copy) => copy.truncateFile(name(7), length)),
  );
  await expectAllRejected(
    disk,
    [Uint8Array.of(0), Uint8Array.of(1), bytes.subarray(512), bytes].map(
      (more) => (copy) => copy.overwrite(name(7), bytes.length, more),
    ),
  );
}

/** One test for each row of the table in docs/internals/storage-format.md. */
const recovery: Readonly<Record<string, () => Promise<void>>> = {
  'no snapshot: the list is empty': async () => {
    expect(throughs(await SnapshotFiles.open(emptyDisk()))).to.deep.equal([]);
  },
  'a complete snapshot: it is listed and can be read': async () => {
    const disk = emptyDisk();
    await save(disk, 6, 'abc', 'd');
    expect(throughs(await SnapshotFiles.open(disk))).to.deep.equal([6]);
    expect(await contentOf(disk, 6)).to.deep.equal(['abc', 'd']);
  },
  'several snapshots: all are listed, newest first': async () => {
    const disk = emptyDisk();
    for (const through of [9, undefined, 1_000, 10]) await save(disk, through, 'x');
    expect(throughs(await SnapshotFiles.open(disk))).to.deep.equal([1_000, 10, 9, undefined]);
  },
  'a temporary file: it is removed at startup': async () => {
    const disk = emptyDisk();
    await save(disk, 6, 'abc');
    const writer = await (await SnapshotFiles.open(disk)).begin(8);
    await writer.write(Buffer.from('half'));
    expect(await disk.list()).to.have.length(2);
    expect(throughs(await SnapshotFiles.open(disk))).to.deep.equal([6]);
    expect(await disk.list()).to.deep.equal([name(7)]);
  },
  'any bit differs, or the file is shorter or longer: it is listed; reading throws StorageDamage':
    rejectsAnyChange,
  'a snapshot with the name of another one: reading throws StorageDamage': async () => {
    const disk = emptyDisk();
    await save(disk, 6, 'abc');
    await disk.rename(name(7), name(8));
    const { message } = await rejection(contentOf(disk, 7), StorageDamage);
    expect(message).to.match(/the header has snapshot number 7, which does not match the file name/);
  },
  'an unknown format version: reading throws StorageDamage with both versions': async () => {
    const disk = emptyDisk();
    await save(disk, 6, 'abc');
    const header = Buffer.from(disk.fileContent(name(7)).subarray(0, 508));
    header.writeUInt32LE(2, 8);
    const checksum = Buffer.alloc(4);
    checksum.writeUInt32LE(crc32(header));
    disk.overwrite(name(7), 0, Buffer.concat([header, checksum]));
    const { message } = await rejection(contentOf(disk, 6), StorageDamage);
    expect(message).to.match(/the format version is 2, but this version of Synod reads only version 1/);
  },
  'a file with any other name: it is ignored': async () => {
    const disk = emptyDisk();
    const others = ['identity', 'snapshot-7', 'snapshot-9999999999999999', `x${name(7)}`, 'other.tmp'];
    for (const other of others) await (await disk.open(other, { create: true })).close();
    expect(throughs(await SnapshotFiles.open(disk))).to.deep.equal([]);
    expect(await disk.list()).to.have.members(others);
  },
};

describe('snapshot files', () => {
  for (const [row, test] of Object.entries(recovery)) it(row, test);

  it('have all their states documented in docs/internals/storage-format.md', () => {
    expect(Object.keys(recovery)).to.have.members(recoveryRows('## Snapshot files'));
  });

  it('match the example in docs/internals/storage-format.md', async () => {
    const disk = emptyDisk();
    await save(disk, 6, 'abc');
    expect(hexLines(disk.fileContent(name(7)))).to.equal(codeBlock('### A worked example'));
  });

  it('contain any number of chunks from one byte up to the limit', async () => {
    const disk = emptyDisk();
    const files = await SnapshotFiles.open(disk);
    const chunks = [1, chunkLimit, 2, chunkLimit, chunkLimit - 1, 700, 5, chunkLimit].map((length, index) =>
      Buffer.alloc(length, index + 1),
    );
    const writer = await files.begin(6);
    for (const chunk of chunks) await writer.write(chunk);
    await writer.commit();
    let index = 0;
    for await (const chunk of files.read(6)) {
      expect(Buffer.compare(chunk, chunks[index]!)).to.equal(0);
      index += 1;
    }
    expect(index).to.equal(chunks.length);
    await save(disk, undefined);
    expect(await contentOf(disk, undefined)).to.deep.equal([]);
  });

  it('reject a chunk that is empty or exceeds the limit', async () => {
    const files = await SnapshotFiles.open(emptyDisk());
    for (const length of [0, chunkLimit + 1]) {
      const writer = await files.begin(6);
      const { message } = await rejection(writer.write(Buffer.alloc(length)), RangeError);
      expect(message).to.equal(`a chunk must have 1 to 262144 bytes, not ${length}`);
      await writer.cancel();
    }
  });

  it('are read in blocks of bounded size', async () => {
    const disk = emptyDisk();
    const files = await SnapshotFiles.open(disk);
    const writer = await files.begin(6);
    for (let count = 0; count < 20; count += 1) await writer.write(Buffer.alloc(chunkLimit, count));
    await writer.commit();
    const reads: number[] = [];
    disk.beforeOperation = ({ kind, length }) => {
      if (kind === 'read') reads.push(length);
    };
    let chunks = 0;
    for await (const chunk of files.read(6)) {
      chunks += 1;
      expect(reads.length).to.be.lessThanOrEqual(chunks + 1, `reads for ${chunk.length} bytes`);
    }
    expect(Math.max(...reads)).to.be.lessThanOrEqual(2 * chunkLimit);
    expect(reads.length).to.be.greaterThan(5);
  });

  it('detect a chunk replaced by another valid one', async () => {
    const disk = emptyDisk();
    await save(disk, 6, 'abc', 'd');
    const other = emptyDisk();
    await save(other, 6, 'xyz', 'd');
    disk.overwrite(name(7), 512, other.fileContent(name(7)).subarray(512, 512 + 19));
    const { message } = await rejection(contentOf(disk, 6), StorageDamage);
    expect(message).to.match(/at byte 548: the footer does not match the 2 chunks \(4 bytes\)/);
  });

  it('detect a misplaced chunk', async () => {
    const disk = emptyDisk();
    await save(disk, 6, 'abc', 'def');
    disk.overwrite(name(7), 512, disk.fileContent(name(7)).subarray(531, 550));
    const { message } = await rejection(contentOf(disk, 6), StorageDamage);
    expect(message).to.match(/at byte 512: found chunk 1 instead of chunk 0/);
  });

  it('are closed even if the reader stops early', async () => {
    const disk = emptyDisk();
    const files = await save(disk, 6, 'abc', 'd');
    const { open, close } = disk.counts;
    for await (const chunk of files.read(6)) {
      expect(text(chunk)).to.equal('abc');
      break;
    }
    expect([disk.counts.open - open, disk.counts.close - close]).to.deep.equal([1, 1]);
  });

  it('do not exist before the commit or after a cancellation', async () => {
    const disk = emptyDisk();
    const files = await SnapshotFiles.open(disk);
    const writer = await files.begin(6);
    await writer.write(Buffer.from('abc'));
    expect(files.list()).to.deep.equal([]);
    await writer.cancel();
    expect(await disk.list()).to.deep.equal([]);
    expect(files.list()).to.deep.equal([]);
    await rejection(writer.write(Buffer.from('x')), Error);
  });

  it('are not removed by a cancellation after the commit', async () => {
    const disk = emptyDisk();
    const files = await SnapshotFiles.open(disk);
    const writer = await files.begin(6);
    await writer.commit();
    await writer.cancel();
    await rejection(writer.commit(), Error);
    expect(throughs(await SnapshotFiles.open(disk))).to.deep.equal([6]);
  });

  it('can be written concurrently for the same slot, and the last commit wins', async () => {
    const disk = emptyDisk();
    const files = await SnapshotFiles.open(disk);
    const [one, other] = [await files.begin(6), await files.begin(6)];
    await one.write(Buffer.from('one'));
    await other.write(Buffer.from('the other'));
    await one.commit();
    expect(await contentOf(disk.clone(), 6)).to.deep.equal(['one']);
    await other.commit();
    expect(await contentOf(disk, 6)).to.deep.equal(['the other']);
    expect(files.list()).to.deep.equal([{ through: 6, bytes: disk.fileContent(name(7)).length }]);
  });

  it('exist completely or not at all after a power cut, and exist after a commit', async () => {
    await atEveryCrash({
      prepare: (disk) => saved(save(disk, 2, 'old')),
      act: (disk) => saved(save(disk, 6, 'abc', 'd')),
      check: async (disk, ended) => {
        const files = await SnapshotFiles.open(disk);
        expect(await contentOf(disk, 2)).to.deep.equal(['old']);
        if (ended) expect(throughs(files)).to.deep.equal([6, 2]);
        if (throughs(files).includes(6)) expect(await contentOf(disk, 6)).to.deep.equal(['abc', 'd']);
        expect(await disk.list()).to.have.length(files.list().length);
      },
    });
  });

  it('are replaced atomically', async () => {
    await atEveryCrash({
      prepare: (disk) => saved(save(disk, 6, 'old')),
      act: (disk) => saved(save(disk, 6, 'new')),
      check: async (disk, ended) => {
        const [content] = await contentOf(disk, 6);
        expect(content).to.be.oneOf(ended ? ['new'] : ['old', 'new']);
      },
    });
  });

  it('keep the required ones after a power cut during the removal of older ones', async () => {
    await atEveryCrash({
      prepare: async (disk) => {
        for (const through of [undefined, 1, 6, 9]) await save(disk, through, `through ${through}`);
      },
      act: async (disk) => (await SnapshotFiles.open(disk)).removeOlder(6),
      check: async (disk, ended) => {
        const files = await SnapshotFiles.open(disk);
        expect(throughs(files).slice(0, 2)).to.deep.equal([9, 6]);
        for (const through of throughs(files))
          expect(await contentOf(disk, through)).to.deep.equal([`through ${through}`]);
        if (ended) expect(files.list()).to.have.length(2);
      },
    });
  });

  it('are removed one by one, or all that are older than an existing one', async () => {
    const disk = emptyDisk();
    for (const through of [undefined, 1, 6, 9]) await save(disk, through, 'x');
    const files = await SnapshotFiles.open(disk);
    await rejection(files.removeOlder(10), Error);
    expect(files.list()).to.have.length(4);
    await files.removeOlder(6);
    expect(throughs(files)).to.deep.equal([9, 6]);
    await files.remove(9);
    await files.remove(77);
    expect(throughs(files)).to.deep.equal([6]);
    expect(await disk.crash('nothing').list()).to.deep.equal([name(7)]);
  });

  // A replica can finish its own snapshot while it installs that of a peer.
  for (const [first, second] of [
    [6, 9],
    [9, 6],
    [9, 9],
  ]) {
    it(`are removed once if the removals before ${first} and ${second} overlap`, async () => {
      for (let delayTicks = 0; delayTicks < 100; delayTicks += 1) {
        const disk = emptyDisk();
        for (const through of [undefined, 1, 6, 9]) await save(disk, through, 'x');
        const files = await SnapshotFiles.open(disk);
        const removal = files.removeOlder(first);
        for (let tick = 0; tick < delayTicks; tick += 1) await Promise.resolve();
        await Promise.all([removal, files.removeOlder(second)]);
        expect(throughs(files)).to.deep.equal([9]);
        expect(await disk.crash('nothing').list()).to.deep.equal([name(10)]);
      }
    });
  }

  it('leave no partial file on a full disk after a cancellation', async () => {
    const spaceNeeded = 512 + 16 + 350 + 24;
    for (let space = 0; space < spaceNeeded; space += 41) {
      const disk = emptyDisk();
      await save(disk, 2, 'old');
      disk.capacityBytes = disk.usedBytes + space;
      const files = await SnapshotFiles.open(disk);
      await rejection(saveOrCancel(files), NoSpaceError);
      expect(await disk.list()).to.deep.equal([name(3)]);
      expect(throughs(files)).to.deep.equal([2]);
      disk.capacityBytes = disk.usedBytes + spaceNeeded;
      await saveOrCancel(files);
      expect(throughs(files)).to.deep.equal([6, 2]);
    }
  });

  it('report StorageFailure when a sync fails, and do not retry the sync', async () => {
    const disk = emptyDisk();
    const writer = await (await SnapshotFiles.open(disk)).begin(6);
    disk.failNextSync(new NoSpaceError('ENOSPC out of a sync'));
    await rejection(writer.commit(), StorageFailure);
    await rejection(writer.commit(), Error);
    expect(disk.counts.datasync).to.equal(1);
    expect(throughs(await SnapshotFiles.open(disk.crash('everything')))).to.deep.equal([]);
  });

  it('report StorageFailure for an I/O error in any step', async () => {
    for (const kind of ['open', 'write', 'datasync', 'rename', 'sync-directory'] as const) {
      const disk = emptyDisk();
      disk.beforeOperation = (operation) => {
        if (operation.kind === kind) throw new Error('EIO');
      };
      await rejection(save(disk, 6, 'abc'), StorageFailure);
    }
  });

  it('report their steps to the trace, in order', async () => {
    const events: string[] = [];
    const files = await SnapshotFiles.open(emptyDisk(), (event) => events.push(event));
    const writer = await files.begin(6);
    await writer.write(Buffer.from('a'));
    await writer.write(Buffer.from('b'));
    await writer.commit();
    await files.remove(6);
    expect(events).to.deep.equal([
      'snapshot-begun',
      'snapshot-chunk-written',
      'snapshot-chunk-written',
      'snapshot-synced',
      'snapshot-renamed',
      'snapshot-removed',
    ]);
  });

  it('can have any name, for a backup', async () => {
    const disk = emptyDisk();
    const writer = await beginSnapshotFile(disk, 'backup', 6);
    await writer.write(Buffer.from('abc'));
    expect(await disk.list()).to.deep.equal(['backup.tmp']);
    await writer.commit();
    const next = await beginSnapshotFile(disk, 'backup', 6);
    await writer.cancel();
    await next.write(Buffer.from('abc'));
    await next.commit();
    await save(disk, 6, 'abc');
    expect(disk.fileContent('backup')).to.deep.equal(disk.fileContent(name(7)));
  });
});
