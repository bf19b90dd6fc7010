import { setTimeout as sleep } from 'node:timers/promises';
import { ElectionService } from '../../../gen/v3electionpb/v3election.js';
import { LockService } from '../../../gen/v3lockpb/v3lock.js';
import { range, type EtcdClient } from '../../api/etcd/etcd-client.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

export type ClaimMethod = 'Lock' | 'Campaign';

const holdMs = 1000;

/** Resolves with the lease of the claim when it has the lock. */
async function claim(client: EtcdClient, method: ClaimMethod): Promise<bigint> {
  const { ID: lease } = await client.leaseGrant({ ID: 0n, TTL: 600n });
  const name = Buffer.from(method);
  if (method === 'Lock') await client.unary(LockService.lock)({ name, lease });
  else await client.unary(ElectionService.campaign)({ name, lease, value: name });
  return lease;
}

/** Keeps a lock for a while after a second claim has queued up. */
export async function holdWhileAnotherWaits(client: EtcdClient, method: ClaimMethod): Promise<void> {
  await until('a second claim waits', hangLimitMs, async () => {
    const { count } = await client.range(range(`${method}/`, `${method}0`));
    return count === 2n || undefined;
  });
  await sleep(holdMs);
}

/**
 * Runs work that includes one `holdWhileAnotherWaits`, and returns the most that one of its calls can have taken without that wait.
 * The bound follows from the order of events, so it also holds on a busy machine.
 */
export async function secondsBesidesHold(work: () => Promise<void>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs - holdMs / 2) / 1000;
}

/** One claim gets the lock, and another waits for it. Returns the most that both calls can have taken without that wait. */
export function takeTurns(client: EtcdClient, method: ClaimMethod): Promise<number> {
  return secondsBesidesHold(async () => {
    const first = await claim(client, method);
    const handOver = async (): Promise<void> => {
      await holdWhileAnotherWaits(client, method);
      await client.leaseRevoke({ ID: first });
    };
    const [second] = await Promise.all([claim(client, method), handOver()]);
    await client.leaseRevoke({ ID: second });
  });
}
