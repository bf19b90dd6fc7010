import { expect } from 'chai';
import { variantsOfRun } from '../support/exhaustive.js';
import { isExhaustive, seed } from '../support/run-settings.js';
import { SimulatedCluster, type SimulatedClusterOptions } from '../support/simulated-cluster.js';
import { largeCluster, limitSlots } from './large-cluster.js';
import { change, settled } from './member-scenarios.js';

for (const engine of variantsOfRun(['omnipaxos', 'paxos'] as const)) {
  describe(`The backlog of a simulated cluster of ${engine} (seed ${seed})`, () => {
    async function afterAbsence(options: Partial<SimulatedClusterOptions> = {}) {
      const cluster = await largeCluster(engine, options);
      cluster.crash(3);
      expect(await cluster.write(80), 'slots in memory').to.be.below(4 * limitSlots);
      return cluster;
    }

    it('replaces the snapshot for a replica that was away, which then votes, and is removed', async () => {
      const cluster = await afterAbsence();
      expect(cluster.backlogFiles(1)).to.have.lengthOf(1);
      cluster.boot(3);
      await cluster.expectCaughtUp();
      await cluster.write(2);
      await cluster.pass(5000);
      expect([cluster.snapshots(), cluster.ids.flatMap(cluster.backlogFiles)]).to.deep.equal([0, []]);
      cluster.crash(2);
      await cluster.run(cluster.clerk().put('with', 'the votes of 1 and 3'));
    });

    it('is needed no more than once, whenever the power fails while it is applied', async () => {
      for (let delayMs = 0; delayMs < 60; delayMs += isExhaustive ? 10 : 15) {
        const cluster = await afterAbsence({ seed: seed + delayMs });
        cluster.boot(3);
        const status = () => cluster.cluster.replicaOn(cluster.machine(3))?.engine.log.status();
        await cluster.until(() => (status()?.applied ?? 0) > 40);
        await cluster.pass(delayMs);
        cluster.crash(3);
        cluster.boot(3);
        await cluster.expectCaughtUp();
        expect(cluster.snapshots(), `snapshots after ${delayMs} ms`).to.equal(0);
      }
    });

    it('is in the state file before the log skips it', async () => {
      const cluster = await afterAbsence();
      cluster.boot(3);
      const floor = () => cluster.cluster.replicaOn(cluster.machine(3))?.engine.log.status().floor ?? 0;
      await cluster.until(() => floor() > 40);
      expect(cluster.replica(3).stateFile!.options.files.current!.through).to.be.at.least(floor() - 1);
    });

    it('ends at the size of a snapshot', async () => {
      const cluster = await afterAbsence();
      await cluster.write(60, 2000);
      expect(cluster.backlogFiles(1)).to.deep.equal([]);
      cluster.boot(3);
      await cluster.expectCaughtUp();
      expect(cluster.snapshots()).to.be.above(0);
    });

    for (const freeMiB of [1000, 100])
      it(`holds the writes during a transfer, however many they are, with ${freeMiB} MiB of disk`, async () => {
        const cluster = await afterAbsence();
        // A copy of the rows does not outlast its connection. A file with many compacted records is sent as a snapshot instead.
        for (const id of [1, 2]) cluster.replica(id).stateFile!.isWorthCopying = () => false;
        await cluster.write(60, 2000);
        for (const id of [1, 2]) cluster.machine(id).disk.capacityBytes = freeMiB * 2 ** 20;
        // Only the sender keeps these writes, and a follower that is cut off from its leader never catches up.
        const other = cluster.proposer === 1 ? 2 : 1;
        cluster.cut(3, other);
        cluster.boot(3);
        await cluster.until(() => cluster.snapshots() > 0);
        cluster.isolate(3);
        expect(await cluster.write(60, 2000), 'slots in memory').to.be.below(5 * limitSlots);
        cluster.heal();
        cluster.cut(3, other);
        await cluster.expectCaughtUp();
        await cluster.until(() => cluster.count('backlog-applied') > 0);
        expect(cluster.snapshots()).to.equal(1);
      });

    const failures: Record<string, (cluster: Awaited<ReturnType<typeof largeCluster>>, id: number) => void> =
      {
        'is damaged': (cluster, id) => cluster.machine(id).disk.flipBit(cluster.backlogFiles(id)[0]!, 40, 1),
        'would crowd the disk': (cluster, id) =>
          void (cluster.machine(id).disk.capacityBytes = 100 * 2 ** 20),
        'is from an earlier start': (cluster, id) => {
          cluster.crash(id, 'kill');
          cluster.boot(id);
        },
      };
    for (const [name, fail] of Object.entries(failures)) {
      it(`gives way to a snapshot if it ${name}`, async () => {
        const cluster = await afterAbsence();
        for (const id of [1, 2]) fail(cluster, id);
        await cluster.pass(3000);
        cluster.boot(3);
        await cluster.expectCaughtUp();
        await cluster.write(2);
        await cluster.pass(5000);
        expect(cluster.snapshots()).to.be.above(0);
        expect(cluster.ids.flatMap(cluster.backlogFiles)).to.deep.equal([]);
      });
    }

    it('lets the engine leave an epoch before the state forgets its voters', async () => {
      const cluster = await largeCluster(engine, { replicaCount: 5 });
      // A crash during the change could lose decisions that the member has reported, which the others do not keep.
      cluster.crash(3);
      await settled(cluster, 1, await change(cluster, 1, [], [5]));
      await cluster.write(40);
      cluster.boot(3);
      await cluster.until(() => {
        const replica = cluster.cluster.replicaOn(cluster.machine(3));
        const decidedEnd = (replica?.registry.decidedThrough ?? Infinity) + 1;
        expect(replica?.membership.epochs[0]?.firstSlot ?? 0).to.be.at.most(decidedEnd);
        return replica?.digest === cluster.replica(1).digest;
      });
      await cluster.expectCaughtUp();
      expect(cluster.snapshots()).to.equal(0);
    });

    it('is written from state version 12 on, because earlier releases do not know its files', async () => {
      const hasBacklog = async (earlierStateVersion: number) => {
        const logLimits = { slots: 8, bytes: 64 * 1024 };
        const options = { engine, seed, earlierStateVersion, logLimits, checkpointIntervalSlots: 4 };
        const cluster = await SimulatedCluster.start({ ...options, stateMemoryBytes: 100 });
        const writes = () => cluster.simulation.counters.of('writes of an earlier release');
        await cluster.until(() => writes() > 10);
        cluster.crash(3);
        let isSeen = false;
        await cluster.until(() => {
          const names = cluster.machine(1).disk.fileNames();
          isSeen ||= names.some((name) => name.startsWith('backlog'));
          return writes() > 150;
        });
        return isSeen;
      };
      expect([await hasBacklog(11), await hasBacklog(12)]).to.deep.equal([false, true]);
    });
  });
}

function damageState(cluster: SimulatedCluster) {
  const { disk } = cluster.machine(3);
  const file = disk.fileNames().find((name) => /^state-\d+$/.test(name))!;
  disk.flipBit(file, 40, 1);
}

/** Returns a function that ends the delay. */
function delayTransfers(cluster: SimulatedCluster) {
  let isDelayed = true;
  for (const { snapshotProvider } of [cluster.replica(1), cluster.replica(2)]) {
    const handlePull = snapshotProvider.handlePull.bind(snapshotProvider);
    snapshotProvider.handlePull = async function* (...call) {
      if (!isDelayed) yield* handlePull(...call);
    };
  }
  return () => void (isDelayed = false);
}

describe(`A replica of paxos that fetches a state (seed ${seed})`, () => {
  for (const cause of ['damage', 'an absence'])
    it(`holds a limited log after ${cause}, and then catches up and votes with only one peer left`, async () => {
      const cluster = await largeCluster('paxos');
      await cluster.write(80);
      cluster.crash(3);
      if (cause === 'damage') damageState(cluster);
      else await cluster.write(80);
      const resumeTransfers = delayTransfers(cluster);
      cluster.boot(3);
      await cluster.pass(2000);
      await cluster.write(60, 10_000);
      expect(cluster.replica(3).engine.log.status().heldBytes).to.be.below(6 * 64 * 1024);
      cluster.crash(2);
      resumeTransfers();
      await cluster.expectCaughtUp();
      await cluster.run(cluster.clerk().put('with', 'the votes of 1 and 3'));
    });
});

describe(`A replica of omnipaxos that has lost its state (seed ${seed})`, () => {
  it('does not lead, holds a limited log during the transfer, and catches up afterwards', async () => {
    const cluster = await largeCluster('omnipaxos');
    await cluster.write(40);
    cluster.crash(3);
    damageState(cluster);
    const resumeTransfers = delayTransfers(cluster);
    cluster.boot(3);
    await cluster.pass(2000);
    const leader = cluster.replica(3).engine.leader!.replica!;
    cluster.replica(3).engine.takeOver!();
    await cluster.pass(2000);
    expect(cluster.replica(1).engine.leader!.replica).to.equal(leader).and.not.equal(3);
    await cluster.write(150, 4000);
    const { applied, heldBytes } = cluster.replica(3).engine.log.status();
    expect(applied).to.equal(undefined);
    expect(heldBytes).to.be.within(4 * 64 * 1024, 5 * 64 * 1024);
    resumeTransfers();
    await cluster.expectCaughtUp();
  });
});
