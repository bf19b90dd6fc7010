import { expect } from 'chai';
import { seed } from '../../support/run-settings.js';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';
import { distantCluster } from './distant-cluster.js';

const roundTripMs = 60;

/** Starts a call every 3 ms, and returns the round trips of the slowest one. */
async function roundTrips({ clock }: SimulatedCluster, count: number, call: () => Promise<unknown>) {
  const timed = async (_: unknown, index: number) => {
    await clock.sleep(3 * index);
    const startMs = clock.now();
    await call();
    return (clock.now() - startMs) / roundTripMs;
  };
  return Math.max(...(await Promise.all(Array.from({ length: count }, timed))));
}

describe(`round trips between replicas (seed ${seed})`, () => {
  it('are one for a single read or write at any of three replicas', async () => {
    const { cluster, put, get } = await distantCluster(roundTripMs);
    for (const id of cluster.ids)
      for (const call of [put, get])
        expect(
          await cluster.run(roundTrips(cluster, 1, () => call(id))),
          `${call.name} at ${id}`,
        ).to.be.within(1, 1.1);
  });

  it('are one for each read and write while all replicas read and write', async () => {
    const { cluster, put, get } = await distantCluster(roundTripMs);
    const loads = cluster.ids.flatMap((id) =>
      [put, get].map((call) => roundTrips(cluster, 60, () => call(id))),
    );
    for (const count of await cluster.run(Promise.all(loads))) expect(count).to.be.within(1, 1.25);
  });

  it('are two for a write at a follower of five voters', async () => {
    const { cluster, follower, put, get } = await distantCluster(roundTripMs, { replicaCount: 5 });
    expect(await cluster.run(roundTrips(cluster, 30, () => put(follower)))).to.be.within(2, 2.25);
    expect(await cluster.run(roundTrips(cluster, 30, () => get(follower)))).to.be.within(2, 2.25);
  });
});
