import { expect } from 'chai';
import type { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { frameHeaderBytes } from '../../../src/storage/wal/frame.js';
import { logRecord } from '../../../src/storage/wal/record.js';
import { segmentName } from '../../../src/storage/wal/segment-names.js';
import { recoveryRows } from '../format-page.js';
import * as damage from './log-damage.js';
import { asText, recordsOf, recoveredLog, settled, vote, votes } from './log-fixture.js';
import {
  all,
  expectLasting,
  expectRecords,
  expectRefusal,
  fives,
  threeSegments,
  valueAt18,
} from './log-states.js';

/** Changes a frame of one sector and updates its checksums. */
function rewriteFrame(
  disk: SimulatedDisk,
  segment: number,
  sector: number,
  change: (frame: Buffer) => void,
): void {
  const frame = damage.sectorOf(disk, segment, sector);
  change(frame);
  damage.overwriteSector(disk, segment, sector, damage.updateFrameChecksums(frame));
}

/** Incomplete and damaged frames at the end of the log. */
const endOfLog: Record<string, () => Promise<void>> = {
  'valid frames followed by zeros: all records are returned': async () => {
    await expectLasting(await threeSegments(), all);
    await expectLasting(await threeSegments([vote(18, 1200)]), [...all, vote(18, 1200)]);
  },

  'a last frame that may not be synced: it is returned, and is durable before recovery returns': async () => {
    const disk = await threeSegments();
    const first = await recoveredLog(disk);
    await settled();
    disk.failNextSync(new Error('the platter is gone'), undefined, 'nothing');
    await first.log.append([vote(18)]).catch(() => undefined);
    await first.log.close();
    expect(first.failures).to.have.length(1);
    const { log, recovered } = await recoveredLog(disk);
    const atOnce = disk.crash('nothing');
    await log.close().catch(() => undefined);
    expect(asText(recovered.records)).to.deep.equal(asText([...all, vote(18)]));
    await expectLasting(atOnce, [...all, vote(18)]);
  },

  'a last frame whose first sector is zero and the others are not: it is discarded: it was never acknowledged':
    async () => {
      const disk = await threeSegments([valueAt18(fives(1000))]);
      damage.zeroSector(disk, 3, 5);
      await expectLasting(disk, all);
    },

  'a last frame with a valid header, invalid records and an unexpected zero sector: it is discarded: it was never acknowledged':
    async () => {
      const value = fives(1300);
      value.fill(0, 340, 900);
      for (const sector of [6, 7]) {
        const disk = await threeSegments([valueAt18(sector === 6 ? fives(1300) : value)]);
        damage.zeroSector(disk, 3, sector);
        await expectLasting(disk, all);
      }
    },

  'a last frame with a valid header, invalid records and no unexpected zero sector: refused': async () => {
    for (const value of [fives(1300), fives(1300).fill(0, 340, 900)]) {
      const disk = await threeSegments([valueAt18(value)]);
      damage.damageRecords(disk, 3, 5);
      await expectRefusal(disk, 3, 'at offset 2560 frame 19, the last one, is damaged');
    }
    const last = await threeSegments();
    damage.damageRecords(last, 3, 4);
    await expectRefusal(last, 3, 'frame 18, the last one, is damaged');
  },

  'a zero sector in place of a frame, followed by a valid frame: refused': async () => {
    for (const sector of [1, 3]) {
      const disk = await threeSegments();
      damage.zeroSector(disk, 3, sector);
      await expectRefusal(disk, 3, `at offset ${sector * 512} there is no valid frame, but frame`);
    }
    const early = await threeSegments();
    damage.zeroSector(early, 1, 3);
    await expectRefusal(early, 1, 'at offset 1536 there is neither a frame nor the end of the log');
    const misdirected = await threeSegments();
    damage.overwriteSector(misdirected, 3, 6, damage.sectorOf(misdirected, 3, 4));
    damage.zeroSector(misdirected, 3, 4);
    await expectRefusal(misdirected, 3, 'but frame 18 follows at offset 3072');
  },

  'a frame header with one flipped bit: it is corrected': async () => {
    for (let bit = 0; bit < frameHeaderBytes * 8; bit += 1) {
      const disk = await threeSegments();
      const sector = 1 + (bit % 7);
      disk.flipBit(segmentName(1), sector * 512 + Math.floor(bit / 8), bit % 8);
      await expectRecords(disk, all);
    }
    const last = await threeSegments();
    last.flipBit(segmentName(3), 4 * 512 + 90, 5);
    await expectLasting(last, all);
  },

  'one flipped bit in the zeros after the last frame: it is ignored': async () => {
    for (const byte of [5 * 512, 5 * 512 + 300, 7 * 512 + 9]) {
      const disk = await threeSegments();
      disk.flipBit(segmentName(3), byte, 3);
      await expectLasting(disk, all);
    }
  },

  'neither a frame nor zeros in place of a frame: refused': async () => {
    for (const [segment, sector] of [
      [3, 5],
      [3, 2],
      [1, 7],
    ] as const) {
      const disk = await threeSegments();
      for (const bit of [0, 1]) disk.flipBit(segmentName(segment), sector * 512 + 9, bit);
      await expectRefusal(disk, segment, `at offset ${sector * 512} there is neither a frame nor the end`);
    }
    const behindTorn = await threeSegments([valueAt18(fives(600))]);
    damage.zeroSector(behindTorn, 3, 6);
    behindTorn.flipBit(segmentName(3), 7 * 512 + 100, 2);
    await expectRefusal(behindTorn, 3, 'the bytes after it are not zero');
  },

  'a frame with a wrong LSN or predecessor: refused': async () => {
    const repeated = await threeSegments();
    damage.overwriteSector(repeated, 3, 4, damage.sectorOf(repeated, 3, 3));
    await expectRefusal(repeated, 3, 'found frame 17 instead of frame 18');
    const forked = await threeSegments();
    rewriteFrame(forked, 3, 4, (frame) => frame.writeUInt32LE(1, 24));
    await expectRefusal(forked, 3, 'frame 18 does not continue the checksum chain');
    const parted = await threeSegments();
    rewriteFrame(parted, 2, 7, (frame) => frame.writeUInt8(77, 200));
    await expectRefusal(
      parted,
      2,
      'it ends with frame 14, and log-0000000003.segment does not continue there',
    );
  },
};

/** Damaged frames followed by valid ones. */
const earlierFrames: Record<string, () => Promise<void>> = {
  'an earlier frame with invalid records and a valid header that bounds its slots: its slots are reported as damaged, all other records are returned':
    async () => {
      const disk = await threeSegments();
      damage.damageRecords(disk, 1, 7);
      damage.damageRecords(disk, 3, 2);
      for (let start = 0; start < 3; start += 1) {
        const { records, damage: found, hardState } = await recordsOf(disk);
        expect(found).to.deep.equal({ firstSlot: 6, lastSlot: 15 });
        expect(asText(records)).to.deep.equal(asText(all.filter(({ slot }) => slot !== 6 && slot !== 15)));
        expect(hardState.highestRound).to.equal(18);
      }
    },

  'an earlier frame with invalid records and a header without slots or with the irreparable flag: refused':
    async () => {
      for (const kind of ['pin', 'floor', 'range-promise', 'truncate'] as const) {
        const votes18 = kind === 'floor' ? [] : [vote(18)];
        const disk = await threeSegments(
          [logRecord(kind, { slot: 3, payload: fives(20) }), ...votes18],
          [vote(19)],
        );
        damage.damageRecords(disk, 3, 5);
        const why =
          kind === 'floor' ? 'does not identify the affected slots' : 'records that cannot be recovered';
        await expectRefusal(disk, 3, why);
      }
    },

  'the last segment without a frame: the log ends with the preceding segment': async () => {
    const disk = await threeSegments();
    for (let sector = 1; sector < 5; sector += 1) damage.zeroSector(disk, 3, sector);
    await expectLasting(disk, votes(0, 13));
    const damaged = await threeSegments();
    for (let sector = 1; sector < 5; sector += 1) damage.zeroSector(damaged, 3, sector);
    damage.damageRecords(damaged, 2, 7);
    await expectRefusal(damaged, 2, 'is damaged, and no frame follows it');
  },

  'a transaction without its end: none of its records is ever returned': async () => {
    const disk = await threeSegments();
    const { log } = await recoveredLog(disk);
    const synced: SimulatedDisk[] = [];
    disk.beforeOperation = ({ kind }) => {
      if (kind === 'write') synced.push(disk.clone());
    };
    await log.append([logRecord('floor', { slot: 70 }), ...votes(18, 120)]);
    await log.close();
    const next = synced.at(-2)!;
    const { lastLsn, hardState } = await recordsOf(next.clone());
    expect(lastLsn).to.be.above(20);
    expect(hardState.floor).to.equal(0);
    await expectLasting(next, all);
  },

  'an unknown record kind: refused, with both versions': async () => {
    const disk = await threeSegments();
    rewriteFrame(disk, 3, 4, (frame) => frame.writeUInt32LE(99, 128));
    await expectRefusal(
      disk,
      3,
      'record kind 99 is unknown; this version supports 1 to 15. Start it with the version',
    );
  },
};

const recovery = { ...endOfLog, ...earlierFrames };

describe('recovery of frames', () => {
  for (const [row, test] of Object.entries(recovery)) it(row, test);

  it('is documented completely in docs/internals/storage-format.md', () => {
    expect(Object.keys(recovery)).to.have.members(recoveryRows('#### Frames'));
  });
});
