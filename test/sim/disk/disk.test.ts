import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { deriveSeed } from '../../../src/sim/core/simulation.js';
import { sectorBytes, SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { NoSpaceError, type DiskFile } from '../../../src/storage/disk.js';
import { rejection, thrown } from '../../support/rejection.js';
import { seed as runSeed } from '../../support/run-settings.js';

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
/** Derived, because the first draws of consecutive seeds are nearly equal. */
const seeds = Array.from({ length: 200 }, (_, index) => deriveSeed(runSeed, `disk ${index}`));

/** Distinct results over many seeds, sorted. */
async function outcomes(run: (disk: SimulatedDisk) => Promise<string>): Promise<string[]> {
  const found = new Set<string>();
  for (const seed of seeds) found.add(await run(new SimulatedDisk(seededRandom(seed))));
  return [...found].sort();
}

/** First letter of each sector; `.` is zero. */
const sectorsOf = (content: Uint8Array): string =>
  Array.from({ length: Math.ceil(content.length / sectorBytes) }, (_, index) => {
    const byte = content[index * sectorBytes]!;
    return byte === 0 ? '.' : String.fromCharCode(byte);
  }).join('');

const sectors = (letters: string): Buffer =>
  Buffer.concat(letters.split('').map((letter) => Buffer.alloc(sectorBytes, letter)));

async function durable(disk: SimulatedDisk, name: string, content: Uint8Array | string): Promise<DiskFile> {
  const file = await disk.open(name, { create: true });
  await file.write(0, Buffer.from(content));
  await file.datasync();
  await disk.syncDirectory();
  return file;
}

describe('the simulated disk', () => {
  let disk: SimulatedDisk;

  beforeEach(() => {
    disk = new SimulatedDisk(seededRandom(7));
  });

  it('rejects all operations after a crash, also on open files', async () => {
    const file = await durable(disk, 'log', 'x');
    disk.crash();
    for (const attempt of [file.read(0, 1), file.write(0, Buffer.from('y')), file.datasync(), disk.list()]) {
      expect((await rejection(attempt, Error)).message).to.match(/disk without power/);
    }
  });

  it('keeps synced data through a crash', async () => {
    await durable(disk, 'log', 'kept');
    for (const survival of ['random', 'nothing', 'everything'] as const) {
      expect(text(disk.clone().crash(survival).fileContent('log'))).to.equal('kept');
    }
    expect(text(disk.crash().fileContent('log'))).to.equal('kept');
  });

  it('keeps or loses each unsynced sector independently', async () => {
    const after = await outcomes(async (disk) => {
      const file = await durable(disk, 'log', sectors('abc'));
      await file.write(0, sectors('A'));
      await file.write(2 * sectorBytes, sectors('C'));
      return sectorsOf(disk.crash().fileContent('log'));
    });
    expect(after).to.deep.equal(['AbC', 'Abc', 'abC', 'abc']);
  });

  it('keeps or loses the sectors and the new length of an extended file', async () => {
    const after = await outcomes(async (disk) => {
      const file = await durable(disk, 'log', sectors('a'));
      await file.write(sectorBytes, sectors('BC'));
      return sectorsOf(disk.crash().fileContent('log'));
    });
    expect(after).to.deep.equal(['a', 'a..', 'a.C', 'aB.', 'aBC']);
  });

  it('keeps or undoes a truncation', async () => {
    const after = await outcomes(async (disk) => {
      const file = await durable(disk, 'log', sectors('ab'));
      await file.truncate(sectorBytes);
      return sectorsOf(disk.crash().fileContent('log'));
    });
    expect(after).to.deep.equal(['a', 'ab']);
  });

  it('loses or keeps everything on request', async () => {
    const file = await durable(disk, 'log', sectors('ab'));
    await file.write(0, sectors('ABC'));
    await disk.rename('log', 'moved');
    expect(sectorsOf(disk.crash('nothing').fileContent('log'))).to.equal('ab');
    expect(sectorsOf(disk.crash('everything').fileContent('moved'))).to.equal('ABC');
  });

  it('covers with a sync only what was written before it began', async () => {
    const file = await durable(disk, 'log', sectors('ab'));
    await file.write(0, sectors('A'));
    let begun = (): void => undefined;
    disk.beforeOperation = ({ kind }) =>
      kind === 'datasync' ? new Promise((go) => (begun = go)) : undefined;
    const sync = file.datasync();
    await file.write(sectorBytes, sectors('B'));
    begun();
    await sync;
    expect(sectorsOf(disk.crash('nothing').fileContent('log'))).to.equal('Ab');
  });

  it('keeps or undoes unsynced creates, renames and removals', async () => {
    const after = await outcomes(async (disk) => {
      await durable(disk, 'old', '');
      await durable(disk, 'gone', '');
      await disk.rename('old', 'new');
      await disk.remove('gone');
      await (await disk.open('made', { create: true })).datasync();
      return (await disk.crash().list()).join(' ');
    });
    expect(after).to.have.members([
      'new',
      'old',
      'gone new',
      'gone old',
      'made new',
      'made old',
      'gone made new',
      'gone made old',
    ]);
  });

  it('replaces a file atomically by a rename', async () => {
    const after = await outcomes(async (disk) => {
      await durable(disk, 'current', 'old');
      await (await disk.open('fresh', { create: true })).write(0, Buffer.from('new'));
      await disk.rename('fresh', 'current');
      return text(disk.crash().fileContent('current'));
    });
    expect(after).to.deep.equal(['', '\0\0\0', 'new', 'old']);
  });

  it('fails a sync on request, and a later sync does not write the changes again', async () => {
    const file = await durable(disk, 'log', sectors('a'));
    await file.write(0, sectors('A'));
    disk.failNextSync(new Error('EIO'), 'log', 'nothing');
    expect((await rejection(file.datasync(), Error)).message).to.equal('EIO');
    await file.datasync();
    expect(sectorsOf(disk.fileContent('log'))).to.equal('A');
    expect(sectorsOf(disk.crash('everything').fileContent('log'))).to.equal('a');
  });

  it('stores bytes at the end of a file that are written again after a failed sync', async () => {
    const file = await durable(disk, 'log', sectors('a'));
    await file.write(0, sectors('ab'));
    disk.failNextSync(new Error('EIO'), 'log', 'nothing');
    await rejection(file.datasync(), Error);
    await file.write(0, sectors('ab'));
    await file.datasync();
    expect(sectorsOf(disk.crash('nothing').fileContent('log'))).to.equal('ab');
  });

  it('fails a write on request, after writing a part of it', async () => {
    const after = await outcomes(async (disk) => {
      const file = await disk.open('log', { create: true });
      disk.failNextWrite(new Error('EIO'), 'other');
      disk.failNextWrite(new Error('EIO'), 'log');
      await rejection(file.write(0, Buffer.from('ab')), Error);
      return text(disk.fileContent('log'));
    });
    expect(after).to.deep.equal(['', 'a', 'ab']);
  });

  it('calls the hook before every operation, and does not execute rejected ones', async () => {
    const asked: unknown[] = [];
    disk.beforeOperation = ({ kind, file, offset, length }) => {
      asked.push([kind, file, offset, length]);
      if (kind === 'write') throw new Error('refused');
    };
    const file = await disk.open('log', { create: true });
    await rejection(file.write(3, Buffer.from('xy')), Error);
    await file.truncate(1);
    expect(asked).to.deep.equal([
      ['open', 'log', 0, 0],
      ['write', 'log', 3, 2],
      ['truncate', 'log', 0, 1],
    ]);
    expect([...disk.fileContent('log')]).to.deep.equal([0]);
    expect(disk.counts).to.include({ open: 1, write: 1, truncate: 1, datasync: 0 });
  });

  it('does not execute an operation if the hook crashes the disk', async () => {
    const file = await durable(disk, 'log', 'old');
    let after: SimulatedDisk | undefined;
    disk.beforeOperation = () => void (after = disk.crash('everything'));
    await rejection(file.write(0, Buffer.from('new')), Error);
    expect(text(after!.fileContent('log'))).to.equal('old');
  });

  it('rejects writes beyond its capacity after writing the part that fits', async () => {
    const file = await durable(disk, 'log', '0123');
    disk.capacityBytes = 6;
    const error = await rejection(file.write(3, Buffer.from('abcdef')), NoSpaceError);
    expect(error.message).to.match(/log/);
    expect(text(disk.fileContent('log'))).to.equal('012abc');
    await rejection(file.truncate(7), NoSpaceError);
    await file.write(0, Buffer.from('ABCDEF'));
    expect(disk.usedBytes).to.equal(6);
    await file.truncate(1);
    await file.write(1, Buffer.from('xyz'));
    expect(text(disk.fileContent('log'))).to.equal('Axyz');
    await rejection((await disk.open('more', { create: true })).write(90, Buffer.from('x')), NoSpaceError);
    expect(disk.fileContent('more')).to.have.length(0);
    await disk.remove('log');
    await durable(disk, 'more', '123456');
  });

  it('refuses to overwrite without space if it copies on write, after writing any of the sectors', async () => {
    const file = await durable(disk, 'log', sectors('ab'));
    const outcomes = new Set<string>();
    disk.copiesOnWrite = true;
    for (let round = 0; round < 100; round += 1) {
      disk.capacityBytes = 4 * sectorBytes;
      await file.write(0, Buffer.from(sectors('ab')));
      disk.capacityBytes -= 1;
      await rejection(file.write(0, Buffer.from(sectors('cd'))), NoSpaceError);
      outcomes.add(text(disk.fileContent('log')));
    }
    expect([...outcomes]).to.have.members(
      ['ab', 'ad', 'cb', 'cd'].map((each) => text(Buffer.from(sectors(each)))),
    );
  });

  it('loses a write that it acknowledged and synced', async () => {
    const file = await durable(disk, 'log', sectors('ab'));
    disk.loseNextWrite('log');
    await file.write(0, sectors('A'));
    await file.write(sectorBytes, sectors('B'));
    await file.datasync();
    expect(sectorsOf(disk.fileContent('log'))).to.equal('AB');
    expect(sectorsOf(disk.crash('everything').fileContent('log'))).to.equal('aB');
  });

  it('misdirects a write', async () => {
    const file = await durable(disk, 'log', sectors('abc'));
    disk.misdirectNextWrite(2);
    await file.write(0, sectors('A'));
    await file.datasync();
    expect(sectorsOf(disk.crash('nothing').fileContent('log'))).to.equal('abA');
  });

  it('can be corrupted', async () => {
    await durable(disk, 'log', 'ab');
    disk.flipBit('log', 1, 0);
    expect(text(disk.fileContent('log'))).to.equal('ac');
    disk.overwrite('log', 1, Buffer.from('xyz'));
    expect(text(disk.fileContent('log'))).to.equal('axyz');
    disk.truncateFile('log', 2);
    expect(text(disk.clone().crash('nothing').fileContent('log'))).to.equal('ax');
    thrown(() => disk.flipBit('log', 2, 0), RangeError);
    disk.removeFile('log');
    expect(await disk.crash('nothing').list()).to.deep.equal([]);
  });

  it('copies all data, including unsynced changes', async () => {
    const file = await durable(disk, 'log', 'old');
    await file.write(0, Buffer.from('new'));
    const image = disk.clone();
    await file.write(0, Buffer.from('NEW'));
    expect(text(image.crash('nothing').fileContent('log'))).to.equal('new');
  });

  it('is deterministic', async () => {
    const run = async (): Promise<string> => {
      const disk = new SimulatedDisk(seededRandom(99));
      const file = await durable(disk, 'log', sectors('abcdefghijklmnop'));
      await file.write(0, sectors('ABCDEFGHIJKLMNOP'));
      return sectorsOf(disk.crash().fileContent('log'));
    };
    const first = await run();
    expect(first).to.match(/[a-p]/).and.to.match(/[A-P]/);
    expect(await run()).to.equal(first);
  });
});
