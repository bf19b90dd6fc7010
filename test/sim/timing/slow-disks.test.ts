import { expect } from 'chai';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { put } from '../../api/etcd/etcd-client.js';
import { seedsOfRun } from '../../support/exhaustive.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { contextOf, etcdApiOf, textOf } from './etcd-api.js';
import { evenDisks } from './writers.js';

const seeds = seedsOfRun(2, 2);

/** Writes at every replica for 20 s. Returns how often each error occurred, and the ids of the replicas that stopped serving. */
async function troubles(cluster: SimulatedCluster) {
  const errors: Record<string, number> = {};
  const stopped = new Set<number>();
  const endMs = cluster.clock.now() + 20_000;
  const write = async (id: number) => {
    const api = etcdApiOf(cluster, id);
    while (cluster.clock.now() < endMs) {
      await api.call(KVService.put, put('key', 'value'), contextOf()).catch((error: unknown) => {
        errors[textOf(error)] = (errors[textOf(error)] ?? 0) + 1;
      });
      await cluster.clock.sleep(20);
    }
  };
  const writing = Promise.all(cluster.ids.map(write));
  await cluster.until(() => {
    for (const id of cluster.ids) if (!cluster.replica(id).serving) stopped.add(id);
    return cluster.clock.now() >= endMs;
  });
  await cluster.run(writing);
  return { errors, stopped: [...stopped] };
}

async function withSlowSyncs(clusterSeed: number, period: number, delayMs: number) {
  const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed: clusterSeed, ...evenDisks });
  await cluster.pass(1000);
  for (const machine of cluster.machines) {
    let syncs = 0;
    machine.adjustSyncMs = (ms) => (++syncs % period === 0 ? ms + delayMs : ms);
  }
  return cluster;
}

describe(`A cluster of omnipaxos with slow disks (seed ${seed})`, () => {
  for (const [period, delayMs] of [
    [10, 400],
    [1, 400],
    [10, 1500],
  ] as const)
    it(`fails no write and keeps serving if one sync in ${period} takes ${delayMs} ms`, async () => {
      for (const clusterSeed of seeds) {
        const cluster = await withSlowSyncs(clusterSeed, period, delayMs);
        expect(await troubles(cluster), `seed ${clusterSeed}`).to.deep.equal({ errors: {}, stopped: [] });
      }
    });

  it('fails no write if one sync in 50 takes 4 s', async () => {
    for (const clusterSeed of seeds) {
      const { errors } = await troubles(await withSlowSyncs(clusterSeed, 50, 4000));
      expect(errors, `seed ${clusterSeed}`).to.deep.equal({});
    }
  });

  it('takes a follower whose disk hangs out of service within 3 s', async () => {
    const cluster = await SimulatedCluster.start({ engine: 'omnipaxos', seed, ...evenDisks });
    const follower = cluster.ids.find((id) => id !== cluster.proposer)!;
    cluster.machine(follower).adjustSyncMs = () => 60_000;
    await cluster.run(etcdApiOf(cluster, cluster.proposer).call(KVService.put, put('k', 'v'), contextOf()));
    await cluster.until(() => !cluster.replica(follower).serving, 3000);
  });
});
