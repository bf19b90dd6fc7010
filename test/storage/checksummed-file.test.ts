import { expect } from 'chai';
import * as fc from 'fast-check';
import { seededRandom } from '../../src/runtime/random.js';
import { SimulatedDisk } from '../../src/sim/disk/disk.js';
import { readChecksummedFile, writeChecksummedFile } from '../../src/storage/checksummed-file.js';
import { NoSpaceError } from '../../src/storage/disk.js';
import { StorageDamage, StorageFailure } from '../../src/storage/errors.js';
import { temporarySuffix } from '../../src/storage/file-operations.js';
import { atEveryCrash } from '../support/crash-points.js';
import { rejection } from '../support/rejection.js';
import { codeBlock, recoveryRows } from './format-page.js';

const first = { replica: 1, members: ['a', 'b'] };
const second = { replica: 1, members: ['a', 'b', 'c'], note: 'a longer one' };
const temporary = `identity${temporarySuffix}`;

const emptyDisk = () => new SimulatedDisk(seededRandom(5));

async function diskWith(value: unknown): Promise<SimulatedDisk> {
  const disk = emptyDisk();
  await writeChecksummedFile(disk, 'identity', value);
  return disk;
}

const put = async (disk: SimulatedDisk, name: string, content: string): Promise<void> => {
  const file = await disk.open(name, { create: true });
  await file.write(0, Buffer.from(content));
  await file.close();
};

/** Expects StorageDamage for each way to damage a copy of `disk`. */
async function expectAllRejected(
  disk: SimulatedDisk,
  damages: ((copy: SimulatedDisk) => void)[],
): Promise<void> {
  for (const damage of damages) {
    const copy = disk.clone();
    damage(copy);
    const error = await rejection(readChecksummedFile(copy, 'identity'), StorageDamage);
    expect(error.file).to.equal('identity');
    expect(error.message).to.match(/^identity: .+\. The replica may have lost promises/);
  }
}

async function correctsAnyBit(): Promise<void> {
  const disk = await diskWith(first);
  for (const byte of disk.fileContent('identity').keys()) {
    const copy = disk.clone();
    copy.flipBit('identity', byte, byte % 8);
    expect(await readChecksummedFile(copy, 'identity')).to.deep.equal(first);
  }
}

async function rejectsAnyChange(): Promise<void> {
  const disk = await diskWith(first);
  const bytes = disk.fileContent('identity');
  const places = Array.from(bytes, (_, index) => index);
  await expectAllRejected(
    disk,
    places.slice(1).map((byte) => (copy) => {
      copy.flipBit('identity', byte - 1, byte % 8);
      copy.flipBit('identity', byte, byte % 5);
    }),
  );
  await expectAllRejected(
    disk,
    places.map((length) => (copy) => copy.truncateFile('identity', length)),
  );
  await expectAllRejected(
    disk,
    ['\n', '\0', 'x', Buffer.from(bytes).toString()].map(
      (more) => (copy) => copy.overwrite('identity', bytes.length, Buffer.from(more)),
    ),
  );
}

/** One test for each row of the table in docs/internals/storage-format.md. */
const recovery: Readonly<Record<string, () => Promise<void>>> = {
  'no file: it reads as absent': async () => {
    expect(await readChecksummedFile(emptyDisk(), 'identity')).to.equal(undefined);
  },
  'a complete file: its value is read': async () => {
    expect(await readChecksummedFile(await diskWith(first), 'identity')).to.deep.equal(first);
  },
  'a file and a temporary file with any content: the temporary file is ignored; the next write replaces it':
    async () => {
      for (const content of ['', '{', 'a'.repeat(10_000)]) {
        const disk = await diskWith(first);
        await put(disk, temporary, content);
        expect(await readChecksummedFile(disk, 'identity')).to.deep.equal(first);
        await writeChecksummedFile(disk, 'identity', second);
        expect(await disk.list()).to.deep.equal(['identity']);
        expect(await readChecksummedFile(disk, 'identity')).to.deep.equal(second);
      }
    },
  'only a temporary file: it reads as absent': async () => {
    const disk = await diskWith(first);
    await disk.rename('identity', temporary);
    expect(await readChecksummedFile(disk, 'identity')).to.equal(undefined);
  },
  'one bit differs: it is corrected, and the value is read': correctsAnyBit,
  'more bits differ, or the file is shorter or longer: StorageDamage; the replica does not start':
    rejectsAnyChange,
};

describe('a checksummed file', () => {
  for (const [row, test] of Object.entries(recovery)) it(row, test);

  it('has all its states documented in docs/internals/storage-format.md', () => {
    expect(Object.keys(recovery)).to.have.members(recoveryRows('## Checksummed files'));
  });

  it('matches the example in docs/internals/storage-format.md', async () => {
    const disk = await diskWith({ since: 2048, reason: 'é' });
    expect(Buffer.from(disk.fileContent('identity')).toString()).to.equal(codeBlock('## Checksummed files'));
  });

  it('round-trips any JSON value', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), async (value) => {
        const disk = await diskWith(value);
        expect(await readChecksummedFile(disk, 'identity')).to.deep.equal(JSON.parse(JSON.stringify(value)));
      }),
    );
  });

  it('rejects a value that JSON cannot represent, and keeps the old one', async () => {
    const disk = await diskWith(first);
    await rejection(writeChecksummedFile(disk, 'identity', undefined), TypeError);
    expect(await readChecksummedFile(disk, 'identity')).to.deep.equal(first);
  });

  it('rejects content with a valid checksum that is not JSON', async () => {
    const disk = emptyDisk();
    await put(disk, 'identity', 'crc32 00000000\n');
    expect((await rejection(readChecksummedFile(disk, 'identity'), StorageDamage)).problem).to.match(
      /not JSON/,
    );
  });

  it('has the old or the new value after a power cut during a write, and the new one afterwards', async () => {
    const points = await atEveryCrash({
      prepare: (disk) => writeChecksummedFile(disk, 'identity', first),
      act: (disk) => writeChecksummedFile(disk, 'identity', second),
      check: async (disk, ended) => {
        const value = await readChecksummedFile(disk, 'identity');
        expect(value).to.deep.equal(
          ended || (value !== undefined && 'note' in (value as object)) ? second : first,
        );
      },
    });
    expect(points).to.equal(8);
  });

  it('is absent or complete after a power cut during the first write', async () => {
    let found = 0;
    await atEveryCrash({
      prepare: () => Promise.resolve(),
      act: (disk) => writeChecksummedFile(disk, 'identity', first),
      check: async (disk, ended) => {
        const value = await readChecksummedFile(disk, 'identity');
        if (value !== undefined || ended) expect(value).to.deep.equal(first);
        found += value === undefined ? 0 : 1;
      },
    });
    expect(found).to.be.greaterThan(6);
  });

  it('keeps the old value on a full disk, without a temporary file', async () => {
    const disk = await diskWith(first);
    disk.capacityBytes = disk.usedBytes + 20;
    await rejection(writeChecksummedFile(disk, 'identity', second), NoSpaceError);
    expect(await disk.list()).to.deep.equal(['identity']);
    expect(await readChecksummedFile(disk, 'identity')).to.deep.equal(first);
  });

  it('keeps the old value when a sync fails, and does not retry the sync', async () => {
    const disk = await diskWith(first);
    const { datasync } = disk.counts;
    disk.failNextSync(new NoSpaceError('ENOSPC out of a sync'));
    await rejection(writeChecksummedFile(disk, 'identity', second), StorageFailure);
    expect(disk.counts.datasync).to.equal(datasync + 1);
    expect(await readChecksummedFile(disk.crash(), 'identity')).to.deep.equal(first);
  });

  it('reports StorageFailure for an I/O error in any step', async () => {
    for (const kind of ['open', 'write', 'datasync', 'rename', 'sync-directory'] as const) {
      const disk = await diskWith(first);
      disk.beforeOperation = (operation) => {
        if (operation.kind === kind) throw new Error('EIO');
      };
      await rejection(writeChecksummedFile(disk, 'identity', second), StorageFailure);
    }
  });

  it('reports an error other than ENOENT from opening the file', async () => {
    const disk = await diskWith(first);
    disk.beforeOperation = ({ kind }) => {
      if (kind === 'open') throw Object.assign(new Error('EIO'), { code: 'EIO' });
    };
    expect((await rejection(readChecksummedFile(disk, 'identity'), Error)).message).to.equal('EIO');
  });
});
