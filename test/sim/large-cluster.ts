import { expect } from 'chai';
import type { EngineName } from '../../src/replica/engine/engine.js';
import { seed } from '../support/run-settings.js';
import { SimulatedCluster, type SimulatedClusterOptions } from '../support/simulated-cluster.js';

export const limitSlots = 16;

/** A cluster with 40 KB in state files, which a snapshot sends in several chunks. */
export async function largeCluster(engine: EngineName, options: Partial<SimulatedClusterOptions> = {}) {
  const cluster = await SimulatedCluster.start({
    engine,
    seed,
    stateMemoryBytes: 4000,
    logLimits: { slots: limitSlots, bytes: 64 * 1024 },
    checkpointIntervalSlots: 4,
    diskLatency: { syncLimitMs: 10, slowFraction: 0, slowSyncLimitMs: 10 },
    ...options,
  });
  const clerk = cluster.clerk();
  for (let key = 0; key < 10; key += 1) await cluster.run(clerk.put(`large ${key}`, 'x'.repeat(4000)));
  await cluster.pass(2000);
  let appended = 0;
  const count = (event: string) => cluster.simulation.counters.of(event);
  const snapshotsBefore = count('snapshot-fetched');
  return Object.assign(cluster, {
    count,
    snapshots: () => count('snapshot-fetched') - snapshotsBefore,
    backlogFiles: (id: number) =>
      cluster
        .machine(id)
        .disk.fileNames()
        .filter((name) => name.startsWith('backlog')),
    /** Returns the most slots that replica 1 or 2 has held in memory. */
    async write(writes: number, valueBytes = 0) {
      let held = 0;
      for (const end = appended + writes; appended < end; appended += 1) {
        await cluster.run(clerk.append('counter', '.'));
        if (valueBytes > 0) await cluster.run(clerk.put('filler', 'y'.repeat(valueBytes)));
        held = Math.max(held, ...[1, 2].map((id) => cluster.replica(id).engine.log.status().held));
      }
      await cluster.pass(300);
      return held;
    },
    async expectCaughtUp() {
      const first = () => cluster.replica(1);
      const last = () => cluster.cluster.replicaOn(cluster.machine(3));
      await cluster.until(() => last()?.serving === true && last()?.digest === first().digest);
      expect(last()!.versions.get('counter')?.value).to.have.lengthOf(appended);
    },
  });
}
