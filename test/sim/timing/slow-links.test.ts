import { expect } from 'chai';
import { seed } from '../../support/run-settings.js';
import { distantCluster } from './distant-cluster.js';

const long = 'x'.repeat(900_000);

async function slowCluster() {
  const started = await distantCluster(10, {
    logLimits: { slots: 64, bytes: 2 ** 26 },
  });
  const { cluster } = started;
  for (const from of cluster.machines)
    for (const to of cluster.machines) cluster.simulation.network.limitBandwidth(from.host, to.host, 250_000);
  await cluster.pass(500);
  return started;
}

describe(`links of 2 Mbit/s between replicas (seed ${seed})`, () => {
  for (const [role, hops] of [
    ['leader', 1],
    ['follower', 2],
  ] as const) {
    it(`carry a long write at the ${role} once, without an election`, async () => {
      const { cluster, put, ...ids } = await slowCluster();
      const ballots = () => cluster.ids.map((id) => cluster.replica(id).engine.leader?.ballot);
      const before = ballots();
      await cluster.run(put(ids[role], long), hops * 3700);
      await cluster.until(() => cluster.isConverged, 500);
      expect(ballots()).to.deep.equal(before);
    });
  }

  it('synchronize a follower that has missed long entries', async () => {
    const { cluster, leader, follower, put } = await slowCluster();
    cluster.crash(follower);
    for (let count = 0; count < 2; count += 1) await cluster.run(put(leader, long));
    cluster.boot(follower);
    await cluster.until(() => cluster.isConverged, 12_000);
  });

  it('do not keep a leader that is cut off during a long write', async () => {
    const { cluster, leader, follower, put } = await slowCluster();
    put(leader, long).catch(() => undefined);
    await cluster.pass(1000);
    cluster.isolate(leader);
    await cluster.until(() => (cluster.replica(follower).engine.leader?.replica ?? leader) !== leader, 3500);
  });
});
