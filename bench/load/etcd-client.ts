import { z } from 'zod';
import type { FreshLoad } from '../plan.js';
import { goProgramPath } from '../systems/programs.js';
import { outputOf } from '../systems/workspace.js';
import type { Seen } from './seen.js';
import type { LoadContext } from './unary.js';

/** The line that bench/etcd/load prints. */
const Output = z.object({
  answered: z.number(),
  failed: z.number(),
  seconds: z.number(),
  meanMs: z.number(),
  p99Ms: z.number(),
  worstMs: z.number(),
  firstError: z.string().optional(),
});

const workloads = { put: 'fill', get: 'get', txn: 'update' };

/** Sends requests to all servers with etcd's Go client. Puts write each key once, however long that takes. */
export async function loadEtcdClient(
  { workspace, cluster, seconds, begin }: LoadContext,
  { operation, inFlight, valueBytes, keys }: FreshLoad,
): Promise<Seen> {
  await begin();
  const client = workspace.spawn(goProgramPath('load'), [
    `-endpoints=${cluster.ports.map((port) => `127.0.0.1:${port}`).join(',')}`,
    `-in-flight=${inFlight}`,
    `-keys=${keys}`,
    `-value-bytes=${valueBytes}`,
    `-duration=${seconds}s`,
    workloads[operation],
  ]);
  const { firstError, ...seen } = Output.parse(JSON.parse(await outputOf(client)));
  if (firstError !== undefined) console.error(`  first error: ${firstError}`);
  return seen;
}
