import { expect } from 'chai';
import { stateVersions } from '../../../src/state/versions.js';
import { latestRelease, type Installation } from '../../../src/sim/clusters/software.js';
import { rejection } from '../../support/rejection.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

describe('the state version', () => {
  const earlierStateVersion = 18;
  for (const engine of ['paxos', 'omnipaxos'] as const) {
    it(`of ${engine} is raised when the last replica is upgraded, and sessions remain valid`, async () => {
      const cluster = await SimulatedCluster.start({ engine, earlierStateVersion });
      const versions = () => cluster.ids.map((id) => cluster.replica(id).status().stateVersion);
      const clerk = cluster.clerk();
      await cluster.run(clerk.append('k', '0'));
      for (const id of cluster.ids) {
        expect(versions()).to.deep.equal(Array(3).fill(earlierStateVersion));
        cluster.crash(id, 'kill');
        cluster.cluster.upgrade(cluster.machine(id));
        cluster.boot(id);
        await cluster.until(() => cluster.cluster.isUp);
        await cluster.run(clerk.append('k', `${id}`));
        if (id !== 3) await cluster.pass(3000);
      }
      await cluster.until(() => versions().every((version) => version === stateVersions.maximum));
      await cluster.run(clerk.append('k', '4'));
      expect(await cluster.run(clerk.get('k'))).to.equal('01234');
      expect(cluster.replica(1).status().openSessions).to.equal(1);
      await cluster.run(cluster.clerk().put('l', ''));
      // Another replica can respond before this one has applied the write.
      await cluster.until(() => cluster.replica(1).status().openSessions === 2);
      expect(cluster.replica(1).status().nextClientId, 'a random number').to.be.above(1000);
    });
  }

  for (const engine of ['paxos', 'omnipaxos'] as const) {
    it(`of ${engine} stays while one replica holds it, so that all can return to the older release`, async () => {
      const cluster = await SimulatedCluster.start({ engine, earlierStateVersion });
      const versions = () => cluster.ids.map((id) => cluster.replica(id).status().stateVersion);
      const clerk = cluster.clerk();
      let written = '';
      const restart = async (id: number, installation: Installation) => {
        cluster.crash(id, 'kill');
        cluster.cluster.software.install(cluster.machine(id), installation);
        cluster.boot(id);
        await cluster.until(() => cluster.cluster.isUp);
        await cluster.run(clerk.append('k', `${id}`));
        written += `${id}`;
        await cluster.pass(3000);
      };
      const older = cluster.cluster.software.on(cluster.machine(1));
      const holding = { ...latestRelease, holdStateVersion: true };
      for (const installation of [holding, older, holding])
        for (const id of cluster.ids) await restart(id, installation);
      for (const id of [1, 2]) await restart(id, latestRelease);
      expect(versions()).to.deep.equal([18, 18, 18]);

      await restart(3, latestRelease);
      expect(versions()).to.deep.equal(Array(3).fill(stateVersions.maximum));
      expect(await cluster.run(clerk.get('k'))).to.equal(written);
    });

    it(`of ${engine} is applied by a holding replica if the log has raised it already`, async () => {
      const cluster = await SimulatedCluster.start({ engine, earlierStateVersion });
      for (const id of cluster.ids) {
        cluster.crash(id, 'kill');
        cluster.cluster.upgrade(cluster.machine(id));
        cluster.boot(id);
      }
      const isRaised = (id: number) => cluster.replica(id).status().stateVersion === stateVersions.maximum;
      await cluster.until(() => cluster.cluster.isUp && isRaised(1));
      cluster.crash(3);
      cluster.cluster.software.install(cluster.machine(3), { ...latestRelease, holdStateVersion: true });
      cluster.boot(3);
      await cluster.until(() => cluster.cluster.isUp && isRaised(3));
    });
  }

  it('is the latest from the start in a new cluster', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'paxos' });
    expect(cluster.replica(1).status().stateVersion).to.equal(stateVersions.maximum);
    // The log has nothing but the registrations of the replicas.
    expect(cluster.replica(1).status().log.applied).to.be.below(3);
  });

  it('is part of the identity of a cluster: a replica that began with another version than the others stops', async () => {
    const cluster = new SimulatedCluster({ engine: 'paxos', earlierStateVersion });
    for (const id of [2, 3]) cluster.cluster.upgrade(cluster.machine(id));
    cluster.boot(...cluster.ids);
    const { message } = await rejection(cluster.pass(3000), Error);
    expect(message).to.include('replica-1 stopped: ForeignCluster: replicas 2 and 3 rejected replica 1');
    expect(message).to.include(
      `begins with state version 18; this replica's begins with ${stateVersions.maximum}`,
    );
    expect([2, 3].map((id) => cluster.replica(id).serving)).to.deep.equal([false, false]);
  });
});
