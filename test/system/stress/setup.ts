/** Starts the cluster of a seed, and fills it. */
import { KVService, LeaseService } from '../../../gen/etcdserverpb/rpc.js';
import { puts, txn } from '../../api/etcd/etcd-client.js';
import { endpointsOf } from './cluster.js';
import { dataPrefix } from './data.js';
import { bytesOf, times } from './draws.js';
import type { Load } from './load.js';

export async function startGroups({ cluster, data }: Load): Promise<void> {
  const endpoints = endpointsOf(await cluster.startGroup());
  const run = (...words: string[]) =>
    cluster.run('setup', [...words, '--endpoints', endpoints, '--timeout', '2m']);
  if (data.units.length === 1) return;
  const second = await cluster.startGroup();
  await run('shard', 'allow', dataPrefix, '--depth', '1');
  await run('group', 'add', endpointsOf(second.slice(0, 1)));
  for (const [index, unit] of data.units.entries()) await run('shard', 'move', unit, String(index + 1));
}

/** Renews all leases at once, so that they also expire at once. */
async function renewLeases(load: Load): Promise<void> {
  const { path, requestSerialize } = LeaseService.leaseKeepAlive;
  const requests = times(load.data.leaseCount, (index) => requestSerialize({ ID: BigInt(index + 1) }));
  while (load.stage.areLeasesRenewed) {
    const call = load.nextConnection().open(path);
    for (const request of requests) call.write(request);
    await call.end().drain();
    await load.verdict.sleep(load.stage.durationMs / 10);
  }
}

export async function fill(load: Load): Promise<void> {
  const { data, stage, verdict } = load;
  const hasLeases = stage.areLeasesRenewed;
  const TTL = BigInt(Math.ceil(stage.durationMs / 2000));
  const value = bytesOf(data.value);
  if (hasLeases) verdict.supervise(renewLeases(load));
  // With paxos, several proposers would compete, and take much longer.
  const connection = load.nextConnection();
  const granted = new Set<bigint>();
  await load.each(data.batches(value.length), 16, (span) => {
    const leaseAt = (offset: number) => (hasLeases ? data.leaseOf(span.first + offset) : 0n);
    const request = txn(
      [],
      data.keysOf(span).map((key, offset) => puts(key, '', { value, lease: leaseAt(offset) })),
    );
    const leases = hasLeases ? [...new Set(times(span.end - span.first, leaseAt))] : [];
    let missing = leases.filter((id) => !granted.has(id));
    return verdict.until('the data is written', async () => {
      await Promise.all(missing.map((ID) => load.send(LeaseService.leaseGrant, { ID, TTL })));
      for (const id of missing) granted.add(id);
      // On a busy machine, the cause of a retry can be a lease that has expired.
      missing = leases;
      return connection.call(KVService.txn, request);
    });
  });
}
