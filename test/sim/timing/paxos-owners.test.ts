import { expect } from 'chai';
import { ownerBallot } from '../../../src/engines/paxos/first-round.js';
import { combineSurvivors, salvageState } from '../../../src/replica/directory/salvage.js';
import { paxosEngine } from '../../../src/replica/engine/paxos-engine.js';
import { formatBallot } from '../../../src/replicated-log/ballot.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';
import { change, never, settled } from '../member-scenarios.js';
import { putAt, warmCluster } from './paxos-costs.js';

/** Half of the election timeout of `omnipaxos`. */
const pauseLimitMs = 50;

/** Writes at a replica until it has an undecided vote for a claim of its own, and leaves that write running. */
async function untilClaimAt(cluster: SimulatedCluster, id: number, others: readonly number[]): Promise<void> {
  const hasClaim = () =>
    cluster
      .replica(id)
      .engine.log.status()
      .open.some(({ accepted, proposing }) => proposing && accepted === formatBallot(ownerBallot));
  for (let count = 0; count < 100; count += 1) {
    for (const other of others) await cluster.run(putAt(cluster, other));
    let isOver = false;
    const end = () => (isOver = true);
    putAt(cluster, id).then(end, end);
    await cluster.until(() => isOver || hasClaim());
    if (hasClaim()) return;
  }
  expect.fail(`replica ${id} claims no slot`);
}

for (const seed of seedsOfRun(1, 1))
  describe(`The owners of slots (seed ${seed})`, () => {
    for (const fault of ['is killed', 'falls silent'] as const) {
      it(`delay no write at the others by ${pauseLimitMs} ms if one ${fault} amid its own writes`, async () => {
        const random = seededRandom(seed);
        for (const victim of [1, 2, 3]) {
          const cluster = await warmCluster(seed);
          const write = async () => {
            for (let count = 0; count < 100; count += 1) await putAt(cluster, victim);
          };
          write().catch(() => undefined);
          await cluster.pass(random.between(0, 20));
          if (fault === 'is killed') cluster.crash(victim, 'kill');
          else cluster.isolate(victim);
          const others = cluster.ids.filter((id) => id !== victim);
          for (const id of [...others, ...others, ...others])
            await cluster.run(putAt(cluster, id), pauseLimitMs);
        }
      });
    }

    it(`delay no write by ${pauseLimitMs} ms at a replica that has never proposed`, async () => {
      const cluster = await warmCluster(seed);
      cluster.crash(2, 'kill');
      cluster.boot(2);
      await cluster.until(() => cluster.isConverged);
      await cluster.pass(1000);
      await cluster.run(putAt(cluster, 1).then(() => putAt(cluster, 1)));
      cluster.crash(1, 'kill');
      await cluster.run(putAt(cluster, 2), pauseLimitMs);
    });

    it('block no read if the disks fill up under one writer', async () => {
      // The sizes vary which write is the first that a disk refuses.
      for (let bytes = 1000; bytes < 2000; bytes += 100) {
        const cluster = await warmCluster(seed, 3, 16 * 1024);
        for (const { disk, injectedFaults } of cluster.machines.slice(1)) {
          injectedFaults.add('full');
          disk.capacityBytes = 0;
        }
        const hasSpace = (id: number) => cluster.replica(id).status().storage?.hasSpace === true;
        for (let count = 0; count < 100 && (hasSpace(2) || hasSpace(3)); count += 1) {
          putAt(cluster, 1, 'x'.repeat(bytes)).catch(() => undefined);
          await cluster.pass(100);
        }
        expect([2, 3].map(hasSpace)).to.deep.equal([false, false]);
        for (const id of cluster.ids)
          await cluster.run(cluster.replica(id).engine.log.readBarrier(never), 2000);
      }
    });

    it('leave a gap for a salvage, and so for a forced cluster, where a survivor knows only of a skip that was overruled', async () => {
      const cluster = await warmCluster(seed);
      await cluster.run(putAt(cluster, 2));
      await cluster.pass(100);
      const before = cluster.replica(1).engine.log.applied ?? -1;
      // Replicas 2 and 3 decide the next slot, which belongs to 3. Replica 1 then asks to skip it.
      cluster.isolate(1);
      await cluster.run(putAt(cluster, 3));
      putAt(cluster, 1).catch(() => undefined);
      await cluster.pass(3);
      const salvage = async (...ids: number[]) => {
        const disks = ids.map((id) => cluster.machine(id).disk.clone());
        const survivors = disks.map((disk) => salvageState(disk, () => paxosEngine, silentLogger));
        return combineSurvivors(await cluster.run(Promise.all(survivors))).report;
      };
      expect(await salvage(1)).to.include({ through: before, lostSlots: 2 });
      expect(await salvage(1, 2)).to.include({ through: before + 2, lostSlots: 0 });
    });

    // In the following tests, the monitors of the simulator check that no ballot has two values, and no slot two decisions.

    it('change with the voters, when one has lost its directory amid a claim', async () => {
      const cluster = await warmCluster(seed);
      await untilClaimAt(cluster, 3, [1, 2]);
      cluster.crash(3);
      await settled(cluster, 1, await change(cluster, 1, [], [3]));
      await untilClaimAt(cluster, 2, [1]);
      cluster.cluster.rejoin(cluster.machine(3));
      await cluster.until(() => cluster.cluster.replicaOn(cluster.machine(3))?.membership.nextId === 5);
      await cluster.pass(600);
      const { me } = cluster.replica(3).registry;
      await cluster.run(cluster.replica(1).memberOperations.begin({ add: [me], remove: [] }, never));
      for (const id of cluster.ids)
        await untilClaimAt(
          cluster,
          id,
          cluster.ids.filter((other) => other !== id),
        );
    });

    it('claim slots again after a restore from a backup that lacks their last claims', async () => {
      const cluster = await warmCluster(seed);
      const backup = await cluster.run(Array.fromAsync(cluster.replica(1).snapshotProvider.chunks()));
      await untilClaimAt(cluster, 1, [2, 3]);
      cluster.cluster.restore(backup.map(({ chunk }) => chunk.content));
      await cluster.until(() => cluster.cluster.periods.length === 2 && cluster.cluster.isUp);
      await untilClaimAt(cluster, 1, [2, 3]);
    });

    it('claim slots again after a power cut of all amid a claim', async () => {
      const cluster = await warmCluster(seed);
      await untilClaimAt(cluster, 1, [2, 3]);
      for (const id of cluster.ids) cluster.crash(id);
      cluster.boot(...cluster.ids);
      await cluster.until(() => cluster.cluster.isUp);
      await untilClaimAt(cluster, 1, [2, 3]);
    });
  });
