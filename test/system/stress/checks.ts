/** The checks at the end of a seed. */
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { range } from '../../api/etcd/etcd-client.js';
import { endpointsOf } from './cluster.js';
import { dataPrefix } from './data.js';
import { endOf } from './draws.js';
import type { Load } from './load.js';
import type { Plan } from './plan.js';

const countOfData = range(dataPrefix, endOf(dataPrefix), { countOnly: true });

export async function checkDigests({ cluster, verdict }: Load): Promise<void> {
  for (const group of cluster.groups) {
    const statuses = await verdict.until('the replicas reach the same slot', async () => {
      const found = await Promise.all(group.map((replica) => replica.status()));
      return new Set(found.map(({ slots }) => slots?.applied)).size === 1 && found;
    });
    const states = statuses.map(({ slots, digest }) => `${digest} at slot ${String(slots?.applied)}`);
    if (new Set(states).size > 1) verdict.fail(`the digests differ: ${states.join(', ')}`);
  }
}

export async function checkRestart({ cluster }: Load): Promise<void> {
  await Promise.all(cluster.replicas.map((replica) => replica.killAndRestart(0)));
}

/** Saves a backup, stops the cluster, and serves the backup from one replica. */
export async function checkBackup(load: Load, { backupFormat, engine }: Plan): Promise<void> {
  const { cluster, verdict } = load;
  const file = cluster.pathOf('backup');
  const before = await load.insist(KVService.range, countOfData);
  await cluster.run('save', [
    'snapshot',
    'save',
    file,
    '--format',
    backupFormat,
    '--endpoints',
    endpointsOf(cluster.firstGroup),
  ]);
  const after = await load.insist(KVService.range, countOfData);
  await cluster.killAll();

  const address = await cluster.reserveAddress();
  const place = ['--id', '1', '--peers', `1=${peerAddressOf(address)}`];
  await cluster.run('restore', [
    'snapshot',
    'restore',
    file,
    '--data-dir',
    cluster.pathOf('restored'),
    '--engine',
    engine,
    '--bump-revision',
    '0',
    ...place,
  ]);
  const { connection } = cluster.serve('restored', address, place);
  const { count } = await verdict.until('the restored replica serves', () =>
    connection.call(KVService.range, countOfData),
  );
  // The keys of a lease that has ended can still be vanishing from another group.
  if (count > before.count || count < after.count)
    verdict.fail(`the backup has ${count} keys of the data, and the cluster had ${after.count}`);
}
