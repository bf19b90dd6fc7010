import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { sectorBytes } from '../../../src/storage/bytes.js';
import { logRecord } from '../../../src/storage/wal/record.js';
import { segmentName } from '../../../src/storage/wal/segment-names.js';
import { codeBlock, hexLines } from '../format-page.js';
import { createdLog } from './log-fixture.js';

describe('the format of the log', () => {
  it('matches the example in docs/internals/storage-format.md', async () => {
    const disk = new SimulatedDisk(seededRandom(1));
    const { log } = await createdLog(disk);
    await log.append([logRecord('vote', { slot: 7, round: 3, replica: 2, payload: Buffer.from('abc') })]);
    await log.close();
    const frame = disk.fileContent(segmentName(1)).subarray(sectorBytes, 2 * sectorBytes);
    expect(hexLines(frame)).to.equal(codeBlock('### A small frame'));
  });
});
