import { expect } from 'chai';
import { stateVersions } from '../../../src/state/versions.js';
import { CallError } from '../../../src/rpc/call-error.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { latestRelease, type Installation } from '../../../src/sim/clusters/software.js';
import { incarnation, replicaId } from '../../../src/replicated-log/ids.js';
import { isSettled } from '../../../src/replicated-log/membership.js';
import { rejection } from '../../support/rejection.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';

const release080: Installation = { maximumStateVersion: 18, holdStateVersion: false };

for (const engine of ['omnipaxos', 'paxos'] as const)
  describe(`The closed phase of ${engine} (seed ${seed})`, () => {
    /** The monitors of the simulator check the writes and leases of the earlier release, and that a closed replica does nothing else. */
    async function underLoad(earlierStateVersion = 9, replicaCount = 3) {
      const cluster = await SimulatedCluster.start({ engine, seed, earlierStateVersion, replicaCount });
      const { counters } = cluster.simulation;
      await cluster.until(() => counters.of('writes of an earlier release') > 20);
      const earlier = cluster.cluster.software.on(cluster.machine(1));
      const running = (id: number) => cluster.cluster.replicaOn(cluster.machine(id));
      const stop = (...ids: number[]) => {
        for (const id of ids) cluster.crash(id);
      };
      const start = (installation: Installation, ...ids: number[]) => {
        for (const id of ids) cluster.cluster.software.install(cluster.machine(id), installation);
        cluster.boot(...ids);
      };
      const untilServing = (...ids: number[]) =>
        cluster.until(() => ids.every((id) => running(id)?.serving === true));
      const exits = () => counters.of('exits beside an earlier release');
      const expectService = async () => {
        const clerk = cluster.clerk();
        await cluster.run(clerk.put('key', 'value'));
        expect(await cluster.run(clerk.get('key'))).to.equal('value');
      };
      const troubleOf = (id: number) => cluster.replica(id).status().trouble;
      return {
        cluster,
        counters,
        earlier,
        running,
        stop,
        start,
        untilServing,
        exits,
        expectService,
        troubleOf,
      };
    }

    for (const version of [1, 5, 17])
      it(`takes state version ${version} to 18 without a dead member, which catches up later`, async () => {
        const { cluster, stop, start, untilServing, expectService } = await underLoad(version);
        stop(1, 2, 3);
        start(latestRelease, 1, 2);
        await untilServing(1, 2);
        await expectService();
        await cluster.pass(5000);
        expect(cluster.replica(1).status().stateVersion).to.equal(18);
        start(latestRelease, 3);
        await cluster.until(
          () => cluster.isConverged && cluster.replica(3).status().stateVersion === stateVersions.maximum,
        );
      });

    it('ends by itself in a cluster of one replica', async () => {
      const { stop, start, untilServing, expectService } = await underLoad(14, 1);
      stop(1);
      start(latestRelease, 1);
      await untilServing(1);
      await expectService();
    });

    it('is not held by --hold-state-version, which keeps 18', async () => {
      const { cluster, stop, start, untilServing } = await underLoad();
      stop(1, 2, 3);
      start({ ...latestRelease, holdStateVersion: true }, 1, 2, 3);
      await untilServing(1, 2, 3);
      await cluster.pass(5000);
      expect(cluster.ids.map((id) => cluster.replica(id).status().stateVersion)).to.deep.equal([18, 18, 18]);
    });

    it('announces 18 with --hold-state-version while it is behind, because 0.8.0 refuses a lower maximum', async () => {
      const { cluster, stop, start } = await underLoad(9, 5);
      stop(1, 2, 3, 4, 5);
      start({ ...latestRelease, holdStateVersion: true }, 1, 2);
      await cluster.pass(3000);
      const hello = cluster.replica(1).helloProtocol.lastHello(replicaId(2));
      expect(hello).to.include({ stateVersion: 9, maximumStateVersion: 18 });
    });

    it('refuses clients and new members without a majority, and says what it waits for', async () => {
      const { cluster, stop, start, troubleOf } = await underLoad();
      stop(1, 2, 3);
      start(latestRelease, 1);
      await cluster.pass(3000);
      const cause =
        'closed for the upgrade from state version 9: waiting for a majority of the voters; start replicas 2 and 3 with this release';
      expect(troubleOf(1)).to.equal(cause);
      const failure = await rejection(cluster.run(cluster.clerk().put('a', 'b', { timeoutMs: 2000 })), Error);
      expect(failure).to.include({ outcome: 'not-executed' });
      expect(failure.message).to.include(cause);
      const { memberOperations } = cluster.replica(1);
      const joining = memberOperations.join(incarnation('a'.repeat(32)), 'new', new Cancellation());
      expect(await rejection(cluster.run(joining), CallError)).to.include({
        reason: 'NOT_PROPOSED',
        message: `not executed: ${cause}`,
      });
    });

    it('makes the first replica of a rolling upgrade exit at each start, and lets it return to its release', async () => {
      const { cluster, counters, earlier, running, stop, start, exits } = await underLoad();
      stop(1);
      for (let round = 1; round <= 3; round += 1) {
        start(latestRelease, 1);
        await cluster.until(() => exits() === round && running(1) === undefined);
      }
      start(earlier, 1);
      await cluster.until(() => cluster.cluster.isUp);
      stop(2);
      const written = counters.of('writes of an earlier release');
      await cluster.until(() => counters.of('writes of an earlier release') > written + 3);
    });

    it('makes a replica exit beside a single peer of an earlier release', async () => {
      const { cluster, stop, start, exits } = await underLoad();
      stop(1, 2);
      start(latestRelease, 1);
      await cluster.until(() => exits() === 1, 5000);
    });

    it('makes a replica exit later if a majority returns with the earlier release', async () => {
      const { cluster, earlier, stop, start, exits } = await underLoad();
      stop(1, 2, 3);
      start(latestRelease, 1);
      await cluster.pass(3000);
      start(earlier, 2, 3);
      await cluster.until(() => exits() === 1, 5000);
    });

    it('waits, without an exit, for a member that appears with the earlier release after the first vote', async () => {
      const { cluster, counters, earlier, stop, start, untilServing, exits, troubleOf } = await underLoad();
      stop(1, 2, 3);
      cluster.cut(1, 2);
      start(latestRelease, 1, 2);
      await cluster.pass(3000);
      const written = counters.of('writes of an earlier release');
      start(earlier, 3);
      await cluster.pass(3000);
      expect(counters.of('writes of an earlier release'), 'with votes of this release').to.equal(written);
      cluster.heal();
      await cluster.pass(5000);
      for (const id of [1, 2])
        expect(troubleOf(id)).to.include('version 9: start replica 3 with this release');
      stop(3);
      await untilServing(1, 2);
      expect(exits()).to.equal(0);
    });

    it('keeps out a dead member that returns with the earlier release, until it is upgraded', async () => {
      const { cluster, earlier, running, stop, start, untilServing, exits, expectService } =
        await underLoad();
      stop(1, 2, 3);
      start(latestRelease, 1, 2);
      await untilServing(1, 2);
      start(earlier, 3);
      await cluster.until(() => running(3) !== undefined);
      await cluster.until(() => running(3) === undefined, 5000);
      expect(cluster.replica(1).registry.peer(replicaId(3)).refusal).to.include(
        'replica 3 cannot apply state version 18',
      );
      await expectService();
      expect(exits()).to.equal(0);
      start(latestRelease, 3);
      await untilServing(3);
    });

    it('lets a replica catch up with a raised cluster, although another member has the earlier release', async () => {
      const { cluster, earlier, stop, start, untilServing, exits } = await underLoad(9, 5);
      stop(1, 2, 3, 4, 5);
      start(latestRelease, 1, 2, 3);
      await untilServing(1, 2, 3);
      // Otherwise their refusals would make it exit.
      for (const id of [1, 2, 3]) cluster.cut(id, 5);
      start(earlier, 5);
      await cluster.pass(2000);
      start(latestRelease, 4);
      await untilServing(4);
      expect(exits()).to.equal(0);
    });

    for (const holdStateVersion of [false, true]) {
      const earlier = { ...release080, holdStateVersion };
      const name = holdStateVersion ? '0.8.0 with --hold-state-version' : '0.8.0';

      it(`makes a replica exit beside ${name} at state version 17, although that could apply the raise`, async () => {
        const { cluster, running, stop, start, exits } = await underLoad(17);
        stop(1, 2, 3);
        start(earlier, 2);
        await cluster.pass(2000);
        start(latestRelease, 1);
        await cluster.until(() => exits() === 1 && running(1) === undefined, 5000);
        expect(cluster.replica(2).status().stateVersion).to.equal(17);
      });

      it(`admits ${name} once the version is raised, although that has missed the raise`, async () => {
        const { stop, start, untilServing, exits, expectService } = await underLoad(17);
        stop(1, 2, 3);
        start(latestRelease, 1, 2);
        await untilServing(1, 2);
        start(earlier, 3);
        await untilServing(3);
        stop(1);
        await expectService();
        expect(exits()).to.equal(0);
      });
    }

    it('admits a member of 0.8.0 that holds 17 and has missed the raise, although it announces 17 as its maximum', async () => {
      const { cluster, stop, start, untilServing } = await underLoad(17);
      stop(1, 2, 3);
      start(latestRelease, 1, 2);
      await untilServing(1, 2);
      const { helloProtocol, phase } = cluster.replica(1);
      // The 0.8.0 of the simulator announces at least 18, as this release does.
      const hello = {
        ...helloProtocol.lastHello(replicaId(2))!,
        stateVersion: 17,
        maximumStateVersion: 17,
        upgrade: { stateVersion: 18, remainingMs: 0 },
      };
      expect(phase.standingOf(replicaId(3), hello)).to.deep.equal({ kind: 'member' });
    });

    it('lets a replica that has missed the raise catch up with members of 0.8.0', async () => {
      const { stop, start, untilServing, exits } = await underLoad(17);
      stop(1, 2, 3);
      start(release080, 2, 3);
      await untilServing(2, 3);
      start(latestRelease, 1);
      await untilServing(1);
      expect(exits()).to.equal(0);
    });

    it('takes no time from a lease, however long it lasts', async () => {
      const { cluster, counters, earlier, stop, start, untilServing } = await underLoad();
      stop(1, 2, 3);
      cluster.cut(1, 2);
      start(latestRelease, 1, 2);
      await cluster.pass(3000);
      start(earlier, 3);
      await cluster.pass(3000);
      // The two can now pass a read barrier, as the probe of the lease clock does.
      cluster.heal();
      await cluster.pass(20_000);
      stop(3);
      await untilServing(1, 2);
      expect(cluster.replica(1).leaseRemainingMs('1')).to.be.above(2000);
      await cluster.until(() => counters.of('leases that outlived a closed phase') === 3);
    });

    it('leaves a change of the members pending, and completes it afterwards', async () => {
      const { cluster, stop, start, untilServing } = await underLoad();
      const { earlierWrites } = cluster.cluster;
      for (const id of cluster.ids) {
        const { me, incarnation: directory } = cluster.replica(id).registry;
        const address = cluster.machine(id).host;
        await cluster.run(earlierWrites!.send({ kind: 'register', id: me, directory, address }));
      }
      await cluster.run(
        earlierWrites!.send({ kind: 'change-members', epoch: 0, add: [], remove: [replicaId(3)] }),
      );
      stop(1, 2, 3);
      start(latestRelease, 1, 2, 3);
      await untilServing(1, 2);
      await cluster.until(() => isSettled(cluster.replica(1).membership));
      expect(cluster.replica(1).status().voters?.ids).to.deep.equal([1, 2]);
    });

    it('is passed by a new member that replays the log from an old state version', async () => {
      const { cluster, stop, start, untilServing, exits } = await underLoad(5);
      stop(1, 2, 3);
      start(latestRelease, 1, 2, 3);
      await untilServing(1, 2, 3);
      await cluster.until(() => cluster.isRegistered);
      await cluster.until(
        () => cluster.replica(1).status().stateVersion === latestRelease.maximumStateVersion,
      );
      expect(cluster.cluster.replace(cluster.machine(3))).to.equal(true);
      cluster.machine(3).injectedFaults.add('lost-directory');
      stop(3);
      cluster.machine(3).replaceDisk();
      await cluster.until(() => cluster.simulation.counters.of('replicas replaced') === 1);
      await untilServing(3);
      expect(exits()).to.equal(0);
    });
  });
