import { join } from 'node:path';
import { expect } from 'chai';
import { laggingCluster, type LaggingCluster } from '../processes/lagging-cluster.js';
import { smallDisk } from './small-disk.js';

/** Runs in its own mount namespace. */
describe('a copy of a state file', () => {
  let cluster: LaggingCluster;
  let disks: Record<'sender' | 'receiver', ReturnType<typeof smallDisk>>;

  // Replica 2 is the sender. The receiver is stopped, so that the copy lasts until a disk is full.
  beforeEach(async () => {
    cluster = await laggingCluster();
    // A smaller disk has no room for the quota, or for the backlog that `leaveBehind` waits for.
    disks = {
      sender: smallDisk(join(cluster.path, '2'), 600),
      receiver: smallDisk(join(cluster.path, '3'), 600),
    };
    await cluster.leaveBehind();
    await cluster.write(200);
    await cluster.dropBacklogs();
    process.kill(cluster.pidOf(1), 'SIGSTOP');
    await cluster.beginCopy();
    process.kill(cluster.pidOf(3), 'SIGSTOP');
    process.kill(cluster.pidOf(1), 'SIGCONT');
  });

  afterEach(async () => {
    for (const disk of Object.values(disks)) disk.unmount();
    await cluster.close();
  });

  async function expectSnapshot() {
    await cluster.untilLogged(3, 'snapshot-installed');
    expect(cluster.logOf(3)).to.include('snapshot-transfer-failed').and.not.include('state-file-copied');
    expect(cluster.stateFileOf(3, /^state-\d+\.tmp/)).to.equal(undefined);
  }

  it('gives way to a snapshot if the disk of its receiver fills', async () => {
    disks.receiver.fill(0);
    process.kill(cluster.pidOf(3), 'SIGCONT');
    await cluster.untilAll(
      'the copy does not fit',
      (id) => /transfer-failed.*(full|space)/.test(cluster.logOf(id)),
      [3],
    );
    disks.receiver.free();
    await expectSnapshot();
    await cluster.expectEveryWrite();
  });

  it('gives way to a snapshot if the disk of its sender fills', async () => {
    await cluster.untilServing(1);
    disks.sender.fill(0);
    await cluster.write(1);
    await cluster.untilLogged(2, 'snapshot-uses-reserve');
    process.kill(cluster.pidOf(3), 'SIGCONT');
    await expectSnapshot();
    disks.sender.free();
    await cluster.untilServing(2);
    await cluster.expectEveryWrite();
  });
});
