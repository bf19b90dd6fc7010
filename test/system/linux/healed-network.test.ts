import { setTimeout as sleep } from 'node:timers/promises';
import { itWhenExhaustive } from '../../support/exhaustive.js';
import { isExhaustive } from '../../support/run-settings.js';
import { RoutedClusters } from './routed-clusters.js';

const longOutageMs = 45_000;

/**
 * Runs in a network namespace of its own. test/sim has the limits for the time of a recovery, and bench/timing.ts
 * measures it.
 */
describe('clusters whose network heals', () => {
  let routed: RoutedClusters;
  before(async () => (routed = await RoutedClusters.start()));
  after(() => routed.stop());

  const healAfter = async (outageMs: number): Promise<void> => {
    await sleep(outageMs);
    routed.network.heal();
    await routed.recoveries();
  };

  // TCP retransmits for many minutes at growing intervals, so only new connections make a recovery fast.
  it('recover without the connections from before and during the outage', async () => {
    routed.network.dropAll();
    await sleep(3000);
    routed.network.strandConnections();
    await healAfter(0);
  });

  it('recover after 1 s without any link', () => {
    routed.network.dropAll();
    return healAfter(1000);
  });

  itWhenExhaustive('recover after 45 s without any link', () => {
    routed.network.dropAll();
    return healAfter(longOutageMs);
  });

  itWhenExhaustive('take back a replica that was cut off for 45 s', () => {
    routed.network.isolate(1);
    return healAfter(longOutageMs);
  });

  it('recover after all links were down for 200 ms of each 400 ms', async () => {
    for (let round = 0; round < (isExhaustive ? 25 : 5); round += 1) {
      routed.network.dropAll();
      await sleep(200);
      routed.network.heal();
      await sleep(200);
    }
    routed.network.dropAll();
    await healAfter(200);
  });

  it('take back a replica that restarted while new connections were dropped', async () => {
    routed.network.dropNewConnections();
    for (const cluster of routed.clusters) {
      await cluster.kill(2);
      cluster.boot(2);
    }
    await healAfter(isExhaustive ? 8000 : 3000);
  });
});
