import { storeMethods } from '../../../src/api/store-methods.js';
import { MethodTable } from '../../../src/api/table.js';
import { toCallError } from '../../../src/rpc/call-error.js';
import { metadataOf } from '../../../src/rpc/metadata.js';
import { Cancellation } from '../../../src/runtime/cancellation.js';
import { seededRandom } from '../../../src/runtime/random.js';
import { seed } from '../../support/run-settings.js';
import type { SimulatedCluster } from '../../support/simulated-cluster.js';

/** The methods of a simulated replica, which a test calls without a network. */
export function etcdApiOf(cluster: SimulatedCluster, id: number): MethodTable {
  const schemes = { clients: 'http', peers: 'http' } as const;
  const etcd = { clock: cluster.clock, random: seededRandom(seed), schemes };
  const { methods } = storeMethods({ replica: cluster.replica(id), access: undefined, etcd });
  return new MethodTable(methods, undefined);
}

export const contextOf = (headers = {}, signal = new Cancellation()) => ({
  metadata: metadataOf(headers),
  connection: {},
  signal,
});

export const textOf = (error: unknown): string => `${toCallError(error).code} ${toCallError(error).message}`;
