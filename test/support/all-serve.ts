import { setTimeout as sleep } from 'node:timers/promises';
import type { RunningReplica } from '../../src/index.js';
import { hangLimitMs } from './run-settings.js';
import { until } from './until.js';

/**
 * Waits until every replica serves. A test that disconnects a replica earlier may prevent its admission: a new replica
 * votes only after a majority of the others has recorded it (R11).
 */
export async function untilAllServe(replicas: readonly RunningReplica[]): Promise<void> {
  await until('all replicas serve', hangLimitMs, () => replicas.every(({ serving }) => serving) || undefined);
}

/**
 * Waits until no log has changed for a second. Each new replica registers its directory in the log within half a second after it
 * begins to serve, so a test that counts slots must not begin earlier.
 */
export async function untilLogsAreIdle(replicas: readonly RunningReplica[]): Promise<void> {
  const ends = () =>
    String(replicas.map((replica) => replica.status().log).map(({ max, applied }) => [max, applied]));
  await until('the logs are idle', hangLimitMs, async () => {
    const before = ends();
    await sleep(1000);
    return ends() === before || undefined;
  });
}
