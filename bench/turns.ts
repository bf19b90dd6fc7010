import { Clerk } from '../src/client/clerk.js';
import { defaultElectionTimeoutMs } from '../src/bootstrap/defaults.js';
import { puts, range, reads, remove, txn } from '../test/api/etcd/etcd-client.js';
import { flaggedCluster, ids, type FlaggedCluster } from '../test/system/processes/flagged-cluster.js';
import { hangLimitMs } from '../test/support/run-settings.js';

const keysPerTransaction = 125;

async function fill(cluster: FlaggedCluster, prefix: string, keyCount: number, lease = 0n): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keyCount) {
      const batch = Array.from({ length: keysPerTransaction }, () =>
        puts(`${prefix}${next++}`, 'value', { lease }),
      );
      await cluster.client(1).txn(txn([], batch));
    }
  };
  await Promise.all([write(), write(), write(), write()]);
}

/** Waits until every replica has applied all writes, and returns the term. */
async function settledTerm(cluster: FlaggedCluster): Promise<number> {
  const responses = await Promise.all(ids.map((id) => cluster.client(id).range(range('any'))));
  return Math.max(...responses.map(({ header }) => Number(header?.raftTerm)));
}

/**
 * Measures the longest time that the event loop of any replica is blocked during each long request. It includes garbage collection and
 * the wait for a core.
 */
export async function longestTurns(): Promise<Record<string, number>> {
  const probe = new URL('turn-probe.js', import.meta.url).href;
  const cluster = await flaggedCluster(['--election-timeout', `${defaultElectionTimeoutMs}ms`], {
    NODE_OPTIONS: `--import=${probe}`,
  });
  const clerk = new Clerk({ endpoints: cluster.addresses, timeoutMs: hangLimitMs });
  const figures: Record<string, number> = {};
  let elections = 0;
  const measure = async (label: string, request: () => Promise<unknown>): Promise<void> => {
    const term = await settledTerm(cluster);
    const offsets = ids.map((id) => cluster.logOf(id).length);
    await request();
    elections += (await settledTerm(cluster)) - term;
    const lines = ids.flatMap((id, index) => [
      ...cluster
        .logOf(id)
        .slice(offsets[index])
        .matchAll(/^blocked (\d+)$/gm),
    ]);
    figures[`longest turn in ms, ${label}`] = Math.max(0, ...lines.map(([, ms]) => Number(ms)));
  };
  try {
    await cluster.start();
    const client = cluster.client(1);
    const { ID } = await client.leaseGrant({ ID: 0n, TTL: 3600n });
    await fill(cluster, 'a/', 200_000);
    await fill(cluster, 'b/', 100_000, ID);
    await measure('transaction that reads 200,000 keys', () => client.txn(txn([], [reads('a/', 'a0')])));
    await measure('deleting and returning 200,000 keys', () => client.deleteRange(remove('a/', 'a0', true)));
    await measure('listing a lease of 100,000 keys', () => client.leaseTimeToLive({ ID, keys: true }));
    await measure('revoking a lease of 100,000 keys', () => client.leaseRevoke({ ID }));
    await measure('10,000 pipelined puts', () =>
      Promise.all(Array.from({ length: 10_000 }, (_, index) => clerk.put(`c/${index}`, 'value'))),
    );
    return { ...figures, elections };
  } finally {
    await clerk.close();
    await cluster.close();
  }
}
