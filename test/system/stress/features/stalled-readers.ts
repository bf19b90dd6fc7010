import { KVService } from '../../../../gen/etcdserverpb/rpc.js';
import { put } from '../../../api/etcd/etcd-client.js';
import { heapBytes, mebibyte, pick } from '../draws.js';
import type { Feature, Load } from '../load.js';
import { replacers, stallOnValues } from '../stalls.js';

/** More than the heap holds, also in a short seed. */
const valueCount = (1.25 * heapBytes) / mebibyte;

async function stall(load: Load): Promise<void> {
  const replica = load.anyReplica();
  const [name, replace] = pick(load.random, Object.entries(replacers));
  load.verdict.note(`stalling readers of ${replica.name}, with ${name}`);
  const connections = await stallOnValues({
    connect: () => replica.connect(),
    write: (key, value) => load.send(KVService.put, put(key, '', { value }), replica.connection),
    prefix: 'stalled/',
    count: valueCount,
    replace,
  });
  for (const connection of connections) connection.close();
}

/** Clients ask one replica for values with every method, and read nothing while the values are replaced. */
export const stalledReaders: Feature = (load) => {
  const stalling = stall(load);
  load.stage.awaited.push(stalling);
  return stalling;
};
