import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { put } from '../../api/etcd/etcd-client.js';
import { variantsOfRun } from '../../support/exhaustive.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { contextOf, etcdApiOf, textOf } from './etcd-api.js';
import { evenDisks } from './writers.js';

const diskQueueBytes = 128 * 1024;
const value = 'v'.repeat(4000);

const start = (engine: EngineName, stateMemoryBytes?: number, replicaCount = 3) =>
  SimulatedCluster.start({ engine, seed, diskQueueBytes, stateMemoryBytes, replicaCount, ...evenDisks });

async function write(cluster: SimulatedCluster, id: number, count: number): Promise<void> {
  const api = etcdApiOf(cluster, id);
  for (let index = 0; index < count; index += 1) {
    await api.call(KVService.put, put(`key ${index % 20}`, value), contextOf());
    await cluster.clock.sleep(40);
  }
}

const reportsHang = (cluster: SimulatedCluster, id: number): boolean =>
  cluster.replica(id).status().trouble.startsWith('the disk hangs');

for (const engine of ['omnipaxos', 'paxos'] as const)
  describe(`A cluster of ${engine} with disks that hang (seed ${seed})`, () => {
    for (const role of engine === 'paxos' ? ['replica'] : ['leader', 'follower'])
      for (const prefix of variantsOfRun(['', 'snapshot-', 'state-', 'backlog-'], 2))
        it(`continues without a ${role} whose files ${prefix}* hang, until they return`, async () => {
          const hasBacklog = prefix === 'backlog-';
          const cluster = await start(
            engine,
            prefix === 'snapshot-' ? undefined : 20_000,
            hasBacklog ? 5 : 3,
          );
          const hung = cluster.ids.find((id) => (id === cluster.proposer) !== (role === 'follower'))!;
          const [healthy, absent] = cluster.ids.filter((id) => id !== hung && id !== cluster.proposer);
          await cluster.run(write(cluster, healthy!, 10));
          if (hasBacklog) cluster.crash(absent!);
          const heal = cluster.machine(hung).hangDisk(prefix);

          await cluster.run(write(cluster, healthy!, 120));
          expect(cluster.replica(hung).status().log.heldBytes).to.be.below(3 * diskQueueBytes);
          await cluster.until(() => !cluster.replica(hung).serving && reportsHang(cluster, hung), 17_000);
          expect(cluster.replica(healthy!).engine.leader?.replica).not.to.equal(hung);
          expect(await cluster.run(write(cluster, hung, 1).catch(textOf), 100)).to.include('UNAVAILABLE');

          heal();
          if (hasBacklog) cluster.boot(absent!);
          await cluster.until(() => cluster.isConverged);
          await cluster.run(write(cluster, hung, 1));
          expect(reportsHang(cluster, hung)).to.equal(false);
        });

    for (const replicaCount of [1, 3])
      it(`reports it if ${replicaCount} of ${replicaCount} hang, and completes the write afterwards`, async () => {
        const cluster = await start(engine, undefined, replicaCount);
        const heals = cluster.machines.map((machine) => machine.hangDisk());
        const writing = write(cluster, cluster.proposer, 1);
        await cluster.pass(17_000);
        expect(reportsHang(cluster, cluster.proposer)).to.equal(true);
        expect(cluster.replica(cluster.proposer).serving).to.equal(false);
        for (const heal of heals) heal();
        await cluster.run(writing);
        await cluster.until(() => cluster.isConverged);
      });

    it('fails nothing and keeps its leader if the snapshots of all members take 20 s', async () => {
      const cluster = await start(engine);
      const { proposer } = cluster;
      for (const machine of cluster.machines) cluster.clock.timer(20_000, machine.hangDisk('snapshot-'));
      let isDone = false;
      const writing = write(cluster, proposer, 100).finally(() => (isDone = true));
      await cluster.until(() => isDone || !cluster.cluster.isUp);
      expect(isDone, 'all served throughout').to.equal(true);
      await writing;
      expect(cluster.proposer).to.equal(proposer);
    });

    it('does not take a pause of the process for a hang', async () => {
      const cluster = await start(engine, undefined, 1);
      const heal = cluster.machine(1).hangDisk();
      const writing = write(cluster, 1, 1);
      await cluster.pass(1000);
      cluster.machine(1).process!.advanceClock(60_000);
      await cluster.pass(1000);
      expect(reportsHang(cluster, 1)).to.equal(false);
      heal();
      await cluster.run(writing);
    });
  });
