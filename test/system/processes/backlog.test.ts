import { expect } from 'chai';
import { laggingCluster, type LaggingCluster } from './lagging-cluster.js';

describe('a replica that was away from a cluster with state files', () => {
  let cluster: LaggingCluster;
  beforeEach(async () => {
    cluster = await laggingCluster();
    await cluster.leaveBehind();
  });
  afterEach(() => cluster.close());

  /** Starts the replica, and waits until it has stored some of what it lacks. */
  async function beginCatchUp() {
    const bytes = cluster.bytesOf(3, 'state-');
    await cluster.launch(3);
    await cluster.untilAll('its files grow', (id) => cluster.bytesOf(id, 'state-') > bytes + 2e6, [3]);
  }

  it('catches up from their backlog without a snapshot although it is killed, and keeps every write', async () => {
    await beginCatchUp();
    await cluster.kill([3]);
    expect(cluster.logOf(3)).to.not.include('backlog-applied');
    await cluster.start([3]);
    await cluster.untilLogged(3, 'backlog-applied');
    await cluster.write(1);
    await cluster.untilAll('the backlogs are removed', (id) => cluster.bytesOf(id, 'backlog-') === 0);
    expect(cluster.logOf(3)).to.not.include('snapshot-fetched');
    await cluster.expectEveryWrite();
  });

  it('fetches a snapshot if the senders of the backlog are killed, and again if they are killed during that', async () => {
    await beginCatchUp();
    await cluster.kill([1, 2]);
    const bytes = cluster.bytesOf(3, 'state-');
    await Promise.all([1, 2].map((id) => cluster.launch(id)));
    await cluster.untilLogged(3, 'snapshot-fetched');
    await cluster.untilAll('its files grow', (id) => cluster.bytesOf(id, 'state-') > bytes + 2e6, [3]);
    await cluster.kill();
    expect(cluster.logOf(3)).to.not.include('snapshot-installed');
    await cluster.start();
    await cluster.untilLogged(3, 'snapshot-installed');
    await cluster.expectEveryWrite();
  });
});
