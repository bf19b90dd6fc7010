import { expect } from 'chai';
import { Backlog } from '../../../src/replica/snapshots/backlog.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { SimulatedDisk } from '../../../src/sim/disk/disk.js';
import { latestVersion } from '../../../src/state/versions.js';
import { BacklogFiles } from '../../../src/storage/backlog-files.js';

/** The slots in the backlog after a log with the slots from 10 on is truncated through 50. */
async function keptFor(peer: { done: number; decidedThrough: number }) {
  const files = new BacklogFiles(new SimulatedDisk(seededRandom(1)), []);
  const backlog = new Backlog({
    files,
    registry: { peers: [2], peer: () => peer, watermarks: { throughOf: () => peer.done } },
    state: { version: latestVersion, versions: { backend: { table: {} }, liveBytes: 1e6 } },
    log: { appliedValue: (slot: number) => Buffer.from([slot]), status: () => ({ floor: 10 }) },
    activeTransferSlots: () => [],
    logger: silentLogger,
  } as never);
  expect(await backlog.keep(50)).to.equal(true);
  return [files.firstSlot, files.lastSlot];
}

describe('the backlog', () => {
  it('has nothing for a member that has all truncated slots, however late it reports them as done', async () => {
    expect(await keptFor({ done: 20, decidedThrough: 50 })).to.deep.equal([undefined, undefined]);
  });

  it('has nothing for a member that needs a snapshot anyway', async () => {
    expect(await keptFor({ done: 5, decidedThrough: 8 })).to.deep.equal([undefined, undefined]);
  });

  it('begins with the decisions that a member may lose in a crash', async () => {
    expect(await keptFor({ done: 20, decidedThrough: 49 })).to.deep.equal([21, 50]);
    expect(await keptFor({ done: 5, decidedThrough: 30 })).to.deep.equal([10, 50]);
  });
});
