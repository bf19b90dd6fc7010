import { expect } from 'chai';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { logSettings } from '../../../src/storage/wal/options.js';
import { SegmentAllocator } from '../../../src/storage/wal/segment-allocator.js';
import { segmentName } from '../../../src/storage/wal/segment-names.js';
import { FakeClock } from '../../support/fake-clock.js';
import { clusterId, directoryId, settled } from './log-fixture.js';

describe('SegmentAllocator', () => {
  it('creates no segment while the one before it has no header', async () => {
    const [disk, clock] = [new SimulatedDisk(seededRandom(1)), new FakeClock()];
    const fail = (error: Error) => expect.fail(error.message);
    const settings = logSettings({
      disk,
      clock,
      clusterId,
      directoryId,
      segmentBytes: 4096,
      reserveSegments: 0,
      onFatalError: fail,
    });
    const allocator = new SegmentAllocator(
      settings,
      { number: 2, reserve: [] },
      { onChange: () => undefined, onFailure: fail },
    );
    allocator.preallocate();
    await settled();
    expect(allocator.take()).to.equal(2);

    allocator.refillReserve();
    await settled();
    clock.advance(60_000);
    await settled();
    expect(await disk.list()).to.deep.equal([segmentName(2)]);

    allocator.onOpened();
    await settled();
    expect(await disk.list()).to.deep.equal([segmentName(2), segmentName(3)]);
  });
});
