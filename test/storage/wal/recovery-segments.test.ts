import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { NoSpaceError } from '../../../src/storage/disk.js';
import { StorageDamage } from '../../../src/storage/errors.js';
import { segmentName } from '../../../src/storage/wal/segment-names.js';
import { rejection } from '../../support/rejection.js';
import { recoveryRows } from '../format-page.js';
import * as damage from './log-damage.js';
import * as fixture from './log-fixture.js';
import { asText, recordsOf, recoveredLog, settled, smallSegmentBytes, vote, votes } from './log-fixture.js';
import {
  all,
  expectLasting,
  expectRecords,
  expectRefusal,
  fives,
  refusal,
  threeSegments,
} from './log-states.js';

/** Changes the header of a segment and updates its checksum. */
function rewriteHeader(disk: SimulatedDisk, segment: number, change: (sector: Buffer) => void): void {
  const sector = damage.sectorOf(disk, segment, 0);
  change(sector);
  damage.overwriteSector(disk, segment, 0, damage.updateHeaderChecksum(sector));
}

const segments: Record<string, () => Promise<void>> = {
  'an all-zero segment behind the last one: it becomes the new segment': async () => {
    const disk = await threeSegments();
    expect(await disk.list()).to.include(segmentName(4));
    disk.capacityBytes = disk.usedBytes;
    const { log } = await recoveredLog(disk);
    expect(log.bootCounter).to.equal(2);
    await log.close();
    disk.capacityBytes = Infinity;
    await expectLasting(disk.crash('nothing'), all);
  },

  'a segment with a zero header and other content: refused': async () => {
    const preallocated = await threeSegments();
    for (const byte of [4000, 4095]) preallocated.flipBit(segmentName(4), byte, 7);
    await expectRefusal(preallocated, 4, 'its header is all zero, but what follows is not');
    const used = await threeSegments();
    damage.zeroSector(used, 3, 0);
    used.removeFile(segmentName(4));
    await expectRefusal(used, 3, 'its header is all zero, but what follows is not');
  },

  'an all-zero segment that a later one continues: refused': async () => {
    const disk = await threeSegments();
    disk.overwrite(segmentName(2), 0, new Uint8Array(smallSegmentBytes));
    await expectRefusal(disk, 2, 'its header is all zero, but later segments are in use');
  },

  'an all-zero segment that the later ones skip: it is removed': async () => {
    const disk = await threeSegments();
    await recordsOf(disk);
    expect(await disk.list()).not.to.include(segmentName(3));
    await createFile(disk, segmentName(3), new Uint8Array(smallSegmentBytes));
    await expectRecords(disk, all);
    await recordsOf(disk);
    expect(await disk.list()).not.to.include(segmentName(3));
    await expectLasting(disk, all);
  },

  'a segment header with one flipped bit: it is corrected': async () => {
    for (let byte = 0; byte < 512; byte += 7) {
      const disk = await threeSegments();
      disk.flipBit(segmentName(1 + (byte % 3)), byte, byte % 8);
      await expectLasting(disk, all);
    }
  },

  'an all-zero segment with one flipped bit behind the last one: the new segment replaces it': async () => {
    for (const byte of [0, 511, 4095]) {
      const disk = await threeSegments();
      disk.flipBit(segmentName(4), byte, 7);
      await expectLasting(disk, all);
    }
  },

  'a segment header that is neither valid nor zero: refused': async () => {
    for (const segment of [1, 2, 3]) {
      const disk = await threeSegments();
      for (const byte of [60, 61]) disk.flipBit(segmentName(segment), byte, 1);
      await expectRefusal(disk, segment, 'at offset 0 there is neither a valid header nor zeros');
    }
  },

  'a segment whose size differs from its header: refused': async () => {
    for (const segment of [1, 2, 3, 4]) {
      for (const length of [0, 100, 512, 3584, 4095, 4097, 8192]) {
        const disk = await threeSegments();
        disk.truncateFile(segmentName(segment), length);
        expect((await refusal(disk)).file).to.equal(segmentName(segment));
      }
    }
  },

  'a missing segment: refused': async () => {
    for (const segment of [1, 2]) {
      const disk = await threeSegments();
      disk.removeFile(segmentName(segment));
      await expectRefusal(disk, segment, `it is missing, and ${segmentName(segment + 1)} continues it`);
    }
    const last = await threeSegments();
    last.removeFile(segmentName(3));
    await expectRefusal(last, 4, `it is unused, but does not directly follow ${segmentName(2)}`);
  },

  'no segment in use: refused': async () => {
    await expectRefusal(new SimulatedDisk(seededRandom(1)), 1, 'there is no segment in use');
    const preallocatedOnly = await threeSegments();
    for (const segment of [1, 2, 3]) preallocatedOnly.removeFile(segmentName(segment));
    await expectRefusal(preallocatedOnly, 1, 'there is no segment in use');
  },

  'a segment of another directory or cluster: refused, with both ids': async () => {
    const other = new SimulatedDisk(seededRandom(12));
    const { log } = await fixture.createdLog(other, { directoryId: 'f'.repeat(32), clusterId: 'cluster-2' });
    await log.close();
    const disk = await threeSegments();
    disk.overwrite(segmentName(1), 0, other.fileContent(segmentName(1)));
    await expectRefusal(
      disk,
      1,
      `directory ${'f'.repeat(32)} of cluster cluster-2, not to directory ${fixture.directoryId} of cluster cluster-1`,
    );
  },

  'another format version: refused, with both versions': async () => {
    const disk = await threeSegments();
    rewriteHeader(disk, 2, (sector) => sector.writeUInt32LE(7, 12));
    await expectRefusal(
      disk,
      2,
      'its format version is 7; this version reads 1. Start it with the version of Synod',
    );
  },
};

/** Creates a synced file. */
async function createFile(disk: SimulatedDisk, name: string, bytes: Uint8Array): Promise<void> {
  const file = await disk.open(name, { create: true });
  await file.write(0, bytes);
  await file.datasync();
  await file.close();
  await disk.syncDirectory();
}

/** Obsolete, temporary and reserve files. */
const others: Record<string, () => Promise<void>> = {
  'segments below the lowest one recorded in the last frame: they are removed': async () => {
    const disk = await threeSegments();
    const old = disk.fileContent(segmentName(1));
    const { log } = await recoveredLog(disk);
    await log.truncateBelow(7, [vote(100)]);
    await log.close();
    expect(await disk.list()).to.not.include(segmentName(1));
    await createFile(disk, segmentName(1), old);
    const next = await expectLasting(disk, [...votes(7, 17), vote(100)]);
    expect(await next.list()).to.not.include(segmentName(1));
    await createFile(disk, segmentName(1), fives(700));
    await expectRecords(disk, [...votes(7, 17), vote(100)]);
    expect(await disk.list()).to.not.include(segmentName(1));
  },

  'a segment that the next one copies completely: it is removed': async () => {
    const disk = await threeSegments();
    const copied = disk.fileContent(segmentName(3));
    await recordsOf(disk);
    expect(await disk.list()).to.not.include(segmentName(3));
    await createFile(disk, segmentName(3), copied);
    const next = await expectLasting(disk, all);
    expect(await next.list()).to.not.include(segmentName(3));
    const unrelated = await threeSegments();
    await recordsOf(unrelated);
    await createFile(unrelated, segmentName(3), copied);
    rewriteHeader(unrelated, 3, (sector) => sector.writeUInt8(1, 48));
    await expectRefusal(unrelated, 3, 'no later segment continues or supersedes it');
  },

  'temporary files of the log: they are removed': async () => {
    const disk = await threeSegments();
    for (const name of ['log-0000000005.segment.tmp', 'reserve-1.tmp', 'identity.tmp']) {
      await createFile(disk, name, fives(9));
    }
    const { log } = await recoveredLog(disk);
    expect((await disk.list()).filter((name) => name.endsWith('.tmp'))).to.include('identity.tmp');
    for (const name of ['log-0000000005.segment.tmp', 'reserve-1.tmp']) {
      if ((await disk.list()).includes(name)) expect(disk.fileContent(name).includes(5)).to.equal(false);
    }
    await log.close();
    await expectLasting(disk, all);
  },

  'a reserve file that is missing or has a wrong size: it is created again': async () => {
    const disk = await threeSegments();
    await createFile(disk, 'reserve-2', fives(600));
    const { log, recovered } = await recoveredLog(disk, { reserveSegments: 2 });
    await settled();
    expect(asText(recovered.records)).to.deep.equal(asText(all));
    for (const name of ['reserve-1', 'reserve-2']) {
      expect(disk.fileContent(name)).to.deep.equal(new Uint8Array(smallSegmentBytes));
    }
    await log.close();
  },

  'a full disk: the new segment uses the preallocated one or the reserve': async () => {
    for (const hasReserve of [false, true]) {
      const disk = await threeSegments();
      if (hasReserve) await createFile(disk, 'reserve-1', new Uint8Array(smallSegmentBytes));
      if (hasReserve) disk.removeFile(segmentName(4));
      disk.capacityBytes = disk.usedBytes;
      await expectRecords(disk, all);
      disk.capacityBytes = Infinity;
      await expectLasting(disk.crash('nothing'), all);
    }
    const neither = await threeSegments();
    neither.removeFile(segmentName(4));
    neither.capacityBytes = neither.usedBytes;
    await rejection(recordsOf(neither), NoSpaceError);
    neither.capacityBytes = Infinity;
    await expectLasting(neither, all);
  },
};

const recovery = { ...segments, ...others };

describe('recovery of segments', () => {
  for (const [row, test] of Object.entries(recovery)) it(row, test);

  it('is documented completely in docs/internals/storage-format.md', () => {
    expect(Object.keys(recovery)).to.have.members(recoveryRows('#### Segments and other files'));
  });

  it('keeps the segment size of an existing log', async () => {
    const disk = await threeSegments();
    const { log } = await recoveredLog(disk, { segmentBytes: 65536 });
    await log.append(votes(18, 60));
    await log.close();
    await expectRecords(disk, [...all, ...votes(18, 60)]);
  });

  it('does not grow the log', async () => {
    const disk = await threeSegments();
    for (let start = 0; start < 20; start += 1) await recordsOf(disk);
    expect((await disk.list()).length).to.be.at.most(4);
    await expectLasting(disk, all);
  });

  it('copies only the last frame of a long segment', async () => {
    const disk = await threeSegments([vote(18)], [vote(19)]);
    for (let start = 0; start < 10; start += 1) await recordsOf(disk);
    expect((await disk.list()).filter((name) => name.startsWith('log-')).length).to.be.at.most(5);
    await expectLasting(disk, votes(0, 19));
  });

  it('increments the boot counter at each start', async () => {
    const disk = await threeSegments();
    for (const bootCounter of [2, 3, 4]) expect((await recordsOf(disk)).bootCounter).to.equal(bootCounter);
  });

  it('is required for a directory with a log, where creation is rejected', async () => {
    const disk = await threeSegments();
    const { message } = await rejection(fixture.createdLog(disk), StorageDamage);
    expect(message).to.contain('the directory already contains a log');
  });
});
