import { expect } from 'chai';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { RoundRobinSelector } from '../../../src/client/endpoints/round-robin-selector.js';
import { newStoreClient } from '../../../src/sim/store-client.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { clientConnection } from '../../../src/sim/clusters/client-connection.js';
import { variantsOfRun } from '../../support/exhaustive.js';
import { seed } from '../../support/run-settings.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { evenDisks } from './writers.js';

/** The turns of two other replicas, a probe and a commit. */
const expiryDelayMs = 1500;

class LeaseCluster extends SimulatedCluster {
  #grants = 0;

  static async of(engine: EngineName): Promise<LeaseCluster> {
    const cluster = new LeaseCluster({ engine, seed, ...evenDisks });
    cluster.boot(...cluster.ids);
    await cluster.until(() => cluster.cluster.isUp && cluster.isRegistered);
    return cluster;
  }

  get followers(): number[] {
    return this.ids.filter((id) => id !== this.proposer);
  }

  grant(ttlSeconds: number): Promise<string> {
    this.#grants += 1;
    const process = this.simulation.newProcess(`granter-${this.#grants}`);
    const random = this.simulation.randomFor(process.name);
    const connections = this.cluster.clientEnds(process.name, process, 0).map(clientConnection);
    const selector = new RoundRobinSelector(connections, random);
    const store = newStoreClient(selector, process.clock, random, new Cancellation());
    return this.run(store.leases.grant(ttlSeconds));
  }

  remainingMs(replica: number, lease: string): number {
    return this.replica(replica).leaseRemainingMs(lease) ?? -Infinity;
  }

  expectRemaining(lease: string, leastMs: number, mostMs: number): void {
    for (const id of this.ids)
      expect(this.remainingMs(id, lease), `replica ${id}`).to.be.within(leastMs, mostMs);
  }

  async restart(...ids: number[]): Promise<void> {
    for (const id of ids) this.crash(id);
    await this.pass(100);
    this.boot(...ids);
    await this.until(() => this.isConverged);
  }

  /** Returns the time at which the lease is gone on this replica. */
  async expiry(replica: number, lease: string): Promise<number> {
    await this.until(() => this.replica(replica).leaseRemainingMs(lease) === undefined);
    return this.clock.now();
  }
}

/** Each begins a time in which no renewal can be processed, and returns what ends it. */
const outages: Record<string, (cluster: LeaseCluster) => () => void> = {
  'two replicas are down': (cluster) => {
    const { followers } = cluster;
    for (const id of followers) cluster.crash(id);
    return () => cluster.boot(...followers);
  },
  'no replica reaches another': (cluster) => {
    for (const id of cluster.ids) cluster.isolate(id);
    return () => cluster.heal();
  },
  'all processes are paused': (cluster) => {
    for (const { process } of cluster.machines) process?.pause();
    return () => cluster.machines.forEach(({ process }) => process?.resume());
  },
};

for (const engine of variantsOfRun(['paxos', 'omnipaxos'] as const)) {
  describe(`The time of leases on ${engine} (seed ${seed})`, () => {
    let cluster: LeaseCluster;

    beforeEach(async () => {
      cluster = await LeaseCluster.of(engine);
    });

    for (const [name, begin] of Object.entries(outages)) {
      for (const outageMs of [1100, 23_000]) {
        it(`stands still for ${outageMs} ms in which ${name}, and leaves the TTL or 10 s`, async () => {
          const [long, ending] = [await cluster.grant(30), await cluster.grant(12)];
          await cluster.pass(7500);
          const short = await cluster.grant(3);
          await cluster.pass(2500);
          const end = begin(cluster);
          await cluster.pass(outageMs);
          end();
          const endMs = cluster.clock.now();
          await cluster.run(cluster.clerk().put('key', 'value'));
          const servedMs = cluster.clock.now();
          await cluster.pass(1000);
          cluster.expectRemaining(long, 17_500, 20_500);
          expect(await cluster.expiry(1, short)).to.be.within(endMs + 3000, servedMs + 3000 + expiryDelayMs);
          expect(await cluster.expiry(1, ending)).to.be.within(
            endMs + 10_000,
            servedMs + 10_000 + expiryDelayMs,
          );
        });
      }
    }

    it('grows by no more than the length of a short pause', async () => {
      const lease = await cluster.grant(5);
      await cluster.pass(3000);
      const beforeMs = cluster.remainingMs(1, lease);
      const end = outages['all processes are paused']!(cluster);
      await cluster.pass(700);
      end();
      await cluster.pass(1000);
      expect(cluster.remainingMs(1, lease) + 1000).to.be.within(beforeMs - 500, beforeMs + 100);
    });

    it('is the same on a replica that restarts, from when it serves', async () => {
      const leases: { id: string; endMs: number }[] = [];
      for (let count = 0; count < 4; count += 1) {
        leases.push({ id: await cluster.grant(600), endMs: cluster.clock.now() + 600_000 });
        await cluster.pass(5000);
      }
      for (const replica of cluster.ids) {
        await cluster.restart(replica);
        for (const { id, endMs } of leases) {
          const leftMs = endMs - cluster.clock.now();
          cluster.expectRemaining(id, leftMs - 100, leftMs + 1900);
        }
        await cluster.pass(1000);
      }
    });

    for (const puts of [0, 150]) {
      it(`is not kept by a follower that was cut off for ${puts} puts`, async () => {
        const [follower = 0] = cluster.followers;
        const ending = await cluster.grant(30);
        const endMs = cluster.clock.now() + 30_000;
        await cluster.pass(1000);
        cluster.isolate(follower);
        const missed = await cluster.grant(60);
        const clerk = cluster.clerk();
        for (let put = 0; put < puts; put += 1) await cluster.run(clerk.put('key', 'value'));
        await cluster.pass(endMs - 6000 - cluster.clock.now());
        cluster.heal();
        await cluster.until(() => cluster.isConverged);
        await cluster.pass(1500);
        for (const lease of [ending, missed]) {
          const remaining = cluster.ids.map((id) => cluster.remainingMs(id, lease));
          expect(Math.max(...remaining) - Math.min(...remaining)).to.be.below(1000);
        }
        expect(await cluster.expiry(follower, ending)).to.be.within(endMs - 100, endMs + expiryDelayMs);
      });
    }

    it('ends on time although every replica restarts in turn, the leader first', async () => {
      const lease = await cluster.grant(20);
      const endMs = cluster.clock.now() + 20_000;
      for (const id of [cluster.proposer, ...cluster.followers]) {
        await cluster.pass(4000);
        await cluster.restart(id);
      }
      expect(await cluster.expiry(1, lease)).to.be.within(endMs - 100, endMs + 2000);
    });

    it('ends late, not early, after a restart of all', async () => {
      const lease = await cluster.grant(20);
      await cluster.pass(5000);
      const stoppedMs = cluster.clock.now();
      await cluster.restart(...cluster.ids);
      const latestMs = cluster.clock.now() + 20_000 + expiryDelayMs;
      expect(await cluster.expiry(1, lease)).to.be.within(stoppedMs + 15_000, latestMs);
    });
  });
}
