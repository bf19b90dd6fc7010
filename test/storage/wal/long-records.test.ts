import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { StorageDamage } from '../../../src/storage/errors.js';
import { atEveryCrash } from '../../support/crash-points.js';
import { zeroSector } from './log-damage.js';
import { asText, createdLog, recordsOf, recoveredLog, vote, votes } from './log-fixture.js';

/** No two pieces of the payload are equal, so a wrong order shows. */
function long(slot: number, bytes = 10_000) {
  const random = seededRandom(slot);
  return { ...vote(slot), payload: Uint8Array.from({ length: bytes }, () => 1 + random.below(255)) };
}

describe('a record that is longer than a segment', () => {
  it('is recovered whole at any length', async () => {
    const disk = new SimulatedDisk(seededRandom(1));
    const { log } = await createdLog(disk);
    const records = [3347, 3348, 3349, 3421, 4230, 4231, 50_000].map((bytes, slot) => long(slot, bytes));
    for (const record of records) await log.append([record]);
    await log.append(records);
    await log.close();
    expect(asText((await recordsOf(disk)).records)).to.deep.equal(asText([...records, ...records]));
  });

  it('is recovered whole or not at all after a power cut', async () => {
    await atEveryCrash({
      prepare: async (disk) => (await createdLog(disk)).log.close(),
      act: async (disk) => {
        const { log } = await recoveredLog(disk);
        await log.append([long(1)]);
        await log.close();
      },
      check: async (disk, ended) => {
        const { records } = await recordsOf(disk);
        if (ended || records.length > 0) expect(asText(records)).to.deep.equal(asText([long(1)]));
      },
    });
  });

  it('leaves nothing behind when the segment of its beginning is removed', async () => {
    const disk = new SimulatedDisk(seededRandom(1));
    const { log } = await createdLog(disk);
    await log.append([long(1), vote(2)]);
    await log.truncateBelow(2, [long(3)]);
    await log.close();
    expect(asText((await recordsOf(disk)).records)).to.deep.equal(asText([vote(2), long(3)]));
  });

  it('is never returned with a gap, whichever frame is damaged', async () => {
    const written = [...votes(0, 6, 800), long(7), ...votes(8, 16, 800)];
    const lostSlots = new Set<number>();
    for (let segment = 1; segment <= 7; segment += 1) {
      const disk = new SimulatedDisk(seededRandom(1));
      const { log } = await createdLog(disk);
      await log.append(written);
      await log.append([vote(17, 3000)]);
      await log.close();
      zeroSector(disk, segment, 2);
      const found = await recordsOf(disk).catch(
        (error: unknown) => void expect(error).to.be.instanceOf(StorageDamage),
      );
      if (found === undefined) continue;
      expect(asText([...written, vote(17, 3000)])).to.include.members(asText(found.records));
      for (const { slot } of written.filter(
        (one) => !found.records.some((other) => other.slot === one.slot),
      )) {
        expect(slot).to.be.within(found.damage!.firstSlot, found.damage!.lastSlot);
        lostSlots.add(slot);
      }
    }
    expect(lostSlots).to.include(7);
  });
});
