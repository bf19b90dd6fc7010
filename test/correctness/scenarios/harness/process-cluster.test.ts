import { expect } from 'chai';
import { hangLimitMs } from '../../../support/run-settings.js';
import { ProcessCluster } from '../durability/process-cluster.js';

describe('a cluster of processes', () => {
  it('does not restart a replica that was killed by the end of the cluster', async () => {
    const { restart } = await ProcessCluster.with({ replicaCount: 1 }, async (cluster) => {
      await cluster.kill(1);
      cluster.start(1, { point: 'snapshot-renamed', count: 1000 });
      const restarted = cluster.waitForKill(1, hangLimitMs).then(() => cluster.start(1).stop());
      return { restart: restarted.then(() => 'restarted', String) };
    });
    expect(await restart).to.equal('Error: replica 1 cannot start: the cluster has ended');
  });
});
