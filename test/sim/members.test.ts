import { expect } from 'chai';
import { ClusterApi } from '../../src/api/etcd/cluster.js';
import { memberNumber } from '../../src/api/etcd/header.js';
import type { EngineName } from '../../src/replica/engine/engine.js';
import { defaultLogLimits } from '../../src/replica/snapshots/compactor.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import { isSettled, latestEpoch } from '../../src/replicated-log/membership.js';
import { CallError } from '../../src/rpc/call-error.js';
import { rejection } from '../support/rejection.js';
import { SimulatedCluster } from '../support/simulated-cluster.js';
import {
  change,
  expectService,
  hasSettled,
  idOn,
  memberScenarios,
  never,
  powerCutAfter,
  settled,
  withLearners,
} from './member-scenarios.js';
import { execute } from '../support/execute.js';
import { seedsOfRun, variantsOfRun } from '../support/exhaustive.js';

/** `SYNOD_ROUNDS` cuts the power at every event, which takes minutes. */
const eventsBetweenCuts = process.env['SYNOD_ROUNDS'] === undefined ? 101 : 1;

const votersOf = (cluster: SimulatedCluster) => latestEpoch(cluster.replica(1).membership).voters;

/** Writes until the log of a machine needs space that its disk does not have. */
async function fillDisk(cluster: SimulatedCluster, machine: number): Promise<void> {
  const { disk, injectedFaults } = cluster.machine(machine);
  injectedFaults.add('full');
  disk.capacityBytes = 0;
  const clerk = cluster.clerk();
  const isFull = () => cluster.replica(machine).status().storage?.hasSpace === false;
  for (let count = 0; count < 100 && !isFull(); count += 1)
    await cluster.run(clerk.put('filler', 'x'.repeat(4000)));
  expect(isFull()).to.equal(true);
}

for (const engine of variantsOfRun<EngineName>(['paxos', 'omnipaxos'])) {
  describe(`a change of the voters of ${engine}`, () => {
    it('ends after a power cut of all machines', async () => {
      let events = 0;
      while (await powerCutAfter(engine, events)) events += eventsBetweenCuts;
      expect(events).to.be.above(eventsBetweenCuts);
    }).timeout(0);

    it('lets no removed voter answer a read', async () => {
      for (const seed of [1, 2, 3]) await memberScenarios['reads-at-removed-voters'](engine, seed);
    });

    it('reaches a voter that was away while all others were replaced', () =>
      memberScenarios['return-among-strangers'](engine, 1));

    it('lets no new member vouch for an empty directory', () =>
      memberScenarios['empty-directory-among-strangers'](engine, 1));

    it('releases no disk before the new voters have synced theirs', () =>
      memberScenarios['power-cut-during-handover'](engine, 1));

    for (const [name, at, removed] of [
      ['a voter that removes itself', 2, 2],
      ['another voter', 1, 2],
      ['a learner that removes itself', 4, 4],
    ] as const) {
      it(`survives the loss of ${name} when the call returns, and is in every list`, async () => {
        const cluster = await withLearners(engine, 1);
        // With two voters, each is needed. The monitor of Paxos cannot follow the single one that would be left.
        if (engine === 'omnipaxos') await settled(cluster, 1, await change(cluster, 1, [], [3]));
        await cluster.pass(1000);
        const left = cluster.replica(1).membership.replicas.length - 1;
        const apiAt = (machine: number) =>
          new ClusterApi(cluster.replica(machine), { clients: 'http', peers: 'http' });
        const ID = memberNumber(cluster.replica(1).identity.clusterId, idOn(cluster, removed));
        const { members } = await cluster.run(apiAt(at).memberRemove({ ID }, never), 3000);
        if (cluster.machine(removed).process !== undefined) cluster.crash(removed);
        expect(members.map((member) => member.ID))
          .to.have.lengthOf(left)
          .and.not.include(ID);
        if (at !== removed)
          for (const machine of [1, 4, 5])
            expect(cluster.replica(machine).status().peers).to.have.lengthOf(left);
        cluster.crash(1);
        cluster.boot(1);
        await expectService(cluster);
      });
    }

    it('is to be retried by clients of etcd if a voter is a moment behind', async () => {
      const cluster = await withLearners(engine, 1);
      cluster.isolate(3);
      await cluster.run(cluster.replica(1).memberOperations.setPolicy(60_000, never));
      const api = new ClusterApi(cluster.replica(1), { clients: 'http', peers: 'http' });
      const ID = memberNumber(cluster.replica(1).identity.clusterId, replicaId(2));
      const { code, reason, message } = await rejection(
        cluster.run(api.memberRemove({ ID }, never)),
        CallError,
      );
      expect([code, reason]).to.deep.equal(['UNAVAILABLE', 'NOT_PROPOSED']);
      expect(message).to.include('has not caught up yet');
    });

    it('has an unknown outcome if the caller gives up before it is complete', async () => {
      const cluster = await withLearners(engine, 1);
      cluster.isolate(4);
      const deadline = new AbortController();
      cluster.clock.timer(3000, () => deadline.abort());
      const request = { add: [idOn(cluster, 4)], remove: [2, 3].map(replicaId) };
      const call = cluster.replica(1).memberOperations.change(request, deadline.signal);
      expect((await rejection(cluster.run(call), CallError)).reason).to.equal('OUTCOME_UNKNOWN');
      cluster.heal();
      await expectService(cluster);
    });

    it('is refused if it would cost the majority', () => memberScenarios['harmful-requests'](engine, 1));

    it('turns clients away from a voter before it stops', async () => {
      const cluster = await withLearners(engine, 1);
      await change(cluster, 3, [4], [3]);
      const openSession = (at: number) =>
        cluster.run(execute(cluster.replica(at), { kind: 'open-session' }, never));
      const { code, reason } = await rejection(openSession(3), CallError);
      expect([code, reason]).to.deep.equal(['UNAVAILABLE', 'NOT_PROPOSED']);
      for (const machine of [1, 4, 5]) await openSession(machine);
    });

    for (const seed of seedsOfRun(1, 1))
      it(`names a founder that was lost before it has registered (seed ${seed})`, async () => {
        const cluster = new SimulatedCluster({ engine, seed, replicaCount: 5 });
        cluster.boot(1, 2, 3, 4);
        await cluster.pass(5000);
        cluster.crash(3);
        await cluster.pass(3000);
        const remove = (id: number, at = 1) =>
          cluster.run(
            cluster.replica(at).memberOperations.begin({ add: [], remove: [replicaId(id)] }, never),
          );
        const { reason, message } = await rejection(remove(3), CallError);
        expect([reason, message]).to.deep.equal([
          'MEMBERS_REFUSED',
          'replica 5 is not responding and has never registered its data directory; start, remove or replace replica 5 first',
        ]);
        const epoch = await remove(5);
        // Only the replica that completes the change first is sure to find the others behind.
        const firstSettled = (): number | undefined => [1, 2, 4].find((id) => hasSettled(cluster, id, epoch));
        await cluster.until(() => firstSettled() !== undefined);
        expect(
          (await rejection(remove(3, firstSettled()), CallError)).reason,
          'the others are late, not silent',
        ).to.equal('MEMBERS_NOT_READY');
        await settled(cluster, 1, await change(cluster, 1, [], [3]));
      });

    it('names all founders that have never started, which must leave together', async () => {
      const cluster = new SimulatedCluster({ engine, replicaCount: 7 });
      cluster.boot(1, 2, 3, 4, 5);
      await cluster.pass(5000);
      const request = cluster.replica(1).memberOperations.change({ add: [], remove: [replicaId(6)] }, never);
      const { message } = await rejection(cluster.run(request), CallError);
      expect(message).to.match(/^replicas 6 and 7 are not responding .* remove them together$/);
      const both = { add: [], remove: [replicaId(6), replicaId(7)] };
      await settled(cluster, 1, await cluster.run(cluster.replica(1).memberOperations.begin(both, never)));
    });

    it('is refused while another one is under way', async () => {
      const cluster = await withLearners(engine, 1);
      const requests = [4, 5].map((machine) =>
        cluster.replica(1).memberOperations.change({ add: [idOn(cluster, machine)], remove: [] }, never),
      );
      const { message } = await rejection(cluster.run(Promise.all(requests)), CallError);
      expect(message).to.equal(
        'another membership change is in progress; `synod member list` shows when it has completed',
      );
    });

    it('is left to other replicas by one that has missed the end of the last change', async () => {
      const cluster = await withLearners(engine, 1);
      const epoch = await change(cluster, 3, [4], [3]);
      cluster.isolate(3);
      await settled(cluster, 1, epoch);
      const deadline = new AbortController();
      cluster.clock.timer(2000, () => deadline.abort());
      const request = cluster
        .replica(3)
        .memberOperations.change({ add: [], remove: [idOn(cluster, 2)] }, deadline.signal);
      expect((await rejection(cluster.run(request), CallError)).reason).to.equal('NOT_PROPOSED');
    });

    it('reaches new voters that missed the end of the epoch', async () => {
      const cluster = await withLearners(engine, 1);
      for (const machine of [4, 5]) cluster.isolate(machine);
      const epoch = await change(cluster, 1, [4, 5], [1, 2, 3]);
      await cluster.pass(3000);
      cluster.heal();
      await settled(cluster, 4, epoch);
      await expectService(cluster);
    });

    it('is part of a snapshot that is taken before it is in force', () =>
      memberScenarios['snapshot-during-change'](engine, 1));

    it('is not part of a cluster that is restored from a backup of that time', async () => {
      const cluster = await withLearners(engine, 1);
      const { firstSlot } = await change(cluster, 1, [4], [3]);
      expect(cluster.replica(1).engine.log.applied).to.be.below(firstSlot - 1);
      const backup: Uint8Array[] = [];
      const save = async () => {
        for await (const { chunk } of cluster.replica(1).snapshotProvider.chunks())
          backup.push(chunk.content);
      };
      await cluster.run(save());
      cluster.cluster.restore(backup);
      expect(cluster.cluster.isRestoring, 'while the old cluster still serves').to.equal(true);
      await cluster.until(() => cluster.cluster.periods.length === 2 && cluster.cluster.isUp);
      const { epochs, nextId } = cluster.replica(1).membership;
      expect([epochs, nextId]).to.deep.equal([[{ number: 0, firstSlot: 0, voters: [1, 2, 3, 4, 5] }], 8]);
      await expectService(cluster);
    });

    it('is refused for a learner whose disk is full', async () => {
      const cluster = await withLearners(engine, 1);
      await fillDisk(cluster, 4);
      await cluster.pass(1000);
      const { reason } = await rejection(change(cluster, 1, [4], [3]), CallError);
      expect(reason).to.equal('MEMBERS_NOT_READY');
      cluster.machine(4).disk.capacityBytes = Infinity;
      await settled(cluster, 1, await change(cluster, 1, [4], [3]));
      await expectService(cluster);
    });

    it('does not stop a proposer whose disk has just become full', async () => {
      const cluster = await withLearners(engine, 1);
      const replica = cluster.replica(cluster.proposer);
      const { disk, injectedFaults } = cluster.machine(cluster.proposer);
      injectedFaults.add('full');
      disk.capacityBytes = 0;
      const clerk = cluster.clerk();
      const write = async () => {
        for (let count = 0; count < 30; count += 1) await clerk.put('filler', 'x'.repeat(4000));
      };
      const writing = write();
      await cluster.until(() => replica.status().storage?.hasSpace === false);
      replica.engine.log.fillThrough(replica.engine.log.lastSlot! + 3);
      await cluster.run(writing);
    });

    it('replaces a voter whose disk is full', async () => {
      const cluster = await withLearners(engine, 1);
      await fillDisk(cluster, 3);
      await settled(cluster, 1, await change(cluster, 1, [4], [3]));
      await expectService(cluster);
    });
  });

  describe(`a new learner of ${engine}`, () => {
    it('follows a busy log after one snapshot', async () => {
      const cluster = await SimulatedCluster.start({ engine, replicaCount: 4, logLimits: defaultLogLimits });
      await settled(cluster, 1, await change(cluster, 1, [], [4]));
      const clerk = cluster.clerk();
      const write = async () => {
        for (let count = 0; count < 200; count += 1) await clerk.put('key', `${count}`);
      };
      const installed = () => cluster.simulation.counters.toObject()['snapshot-installed'] ?? 0;
      const before = installed();
      cluster.cluster.rejoin(cluster.machine(4));
      cluster.simulation.network.injectMessageFault('pull-snapshot reply', {
        isLost: false,
        extraDelayMs: 300,
      });
      await cluster.run(write());
      await cluster.until(() => cluster.isConverged);
      expect(installed() - before).to.equal(1);
    });
  });

  describe(`automatic replacement with ${engine}`, () => {
    let cluster: SimulatedCluster;
    beforeEach(async () => {
      cluster = await withLearners(engine, 1);
      await cluster.run(cluster.replica(1).memberOperations.setPolicy(3000, never));
    });
    const expectNoChange = async (ms = 8000) => {
      await cluster.pass(ms);
      expect(votersOf(cluster)).to.deep.equal([1, 2, 3]);
    };

    it('waits for the time of the policy and for a learner', async () => {
      cluster.crash(3);
      await expectNoChange(2900);
      for (const machine of [4, 5]) cluster.crash(machine);
      await expectNoChange();
      cluster.boot(4);
      await cluster.until(
        () => !votersOf(cluster).includes(idOn(cluster, 3)) && isSettled(cluster.replica(1).membership),
      );
      expect(votersOf(cluster)).to.deep.equal([1, 2, idOn(cluster, 4)]);
    });

    it('keeps a voter that only a minority has lost', async () => {
      for (const machine of [1, 4, 5]) cluster.cut(3, machine);
      await expectNoChange();
    });

    it('keeps all voters after an outage of the whole network', async () => {
      for (const machine of cluster.ids) cluster.isolate(machine);
      await cluster.pass(5000);
      cluster.heal();
      await expectNoChange();
    });

    it('can be turned off', async () => {
      await cluster.run(cluster.replica(1).memberOperations.setPolicy(0, never));
      cluster.crash(3);
      await expectNoChange();
    });
  });
}
