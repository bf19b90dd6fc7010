import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { createdLog, recordsOf, settled, votes } from './log-fixture.js';

const segmentBytes = 128 * 1024;

/** Writes eight segments, and returns the bytes that reach the disk for each byte of a record. */
async function amplification(frameBytes: number, capacityBytes: number) {
  const disk = new SimulatedDisk(seededRandom(1));
  disk.capacityBytes = capacityBytes;
  const { log } = await createdLog(disk, { segmentBytes });
  await settled(5);
  let writtenBytes = 0;
  disk.beforeOperation = ({ kind, length }) => void (writtenBytes += kind === 'write' ? length : 0);
  const records = votes(1, (8 * segmentBytes) / frameBytes, frameBytes);
  for (const record of records) await log.append([record]);
  await log.close();
  return writtenBytes / (records.length * frameBytes);
}

describe('the segments of the write-ahead log', () => {
  it('are written once for long frames', async () => {
    expect(await amplification(40_000, 2 ** 31)).to.be.below(1.1);
  });

  it('are allocated with zeros for short frames, and on a disk that may soon be full', async () => {
    expect(await amplification(10_000, 2 ** 31)).to.be.above(1.9);
    expect(await amplification(40_000, 2 ** 29)).to.be.above(1.9);
  });

  it('keep every synced frame after a power cut at any operation, also if they are sparse', async () => {
    const records = votes(0, 9, 40_000);
    let crashes = 0;
    for (let isComplete = false; !isComplete; crashes += 1) {
      const disk = new SimulatedDisk(seededRandom(crashes));
      const { log } = await createdLog(disk, { segmentBytes });
      let [operations, synced] = [0, 0];
      let next: SimulatedDisk | undefined;
      disk.beforeOperation = () => {
        if (operations++ === crashes) next = disk.crash();
      };
      try {
        for (; synced < records.length; synced += 1) await log.append([records[synced]!]);
      } catch (error) {
        expect(next, String(error)).to.not.equal(undefined);
      }
      isComplete = next === undefined;
      const recovered = await recordsOf(next ?? disk.crash());
      expect(recovered.damage).to.equal(undefined);
      expect(recovered.records.length).to.be.within(synced, synced + 1);
    }
    expect(crashes).to.be.above(40);
  });
});
