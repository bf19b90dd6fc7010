import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';
import { goProgramPath } from '../systems/programs.js';
import { outputOf } from '../systems/workspace.js';
import type { FreshLoad } from '../workloads.js';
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

/**
 * Sends requests to all servers with etcd's Go client. Puts write each key once, however long that takes.
 * @param end called before the client removes its watches and leases
 */
export async function loadEtcdClient(
  { workspace, cluster, seconds, begin }: LoadContext,
  { operation, inFlight, valueBytes, keys }: FreshLoad,
  end: () => Promise<void>,
): Promise<Seen> {
  const withoutRequests = { answered: cluster.processes.length, failed: 0, seconds, meanMs: 0, worstMs: 0 };
  if (operation === 'start') return withoutRequests;
  if (operation === 'idle') {
    await sleep(seconds * 1000);
    return { ...withoutRequests, answered: seconds * cluster.processes.length };
  }
  const client = workspace.spawn(goProgramPath('load'), [
    `-endpoints=${cluster.ports.map((port) => `127.0.0.1:${port}`).join(',')}`,
    `-in-flight=${inFlight}`,
    `-keys=${keys}`,
    `-value-bytes=${valueBytes}`,
    `-duration=${seconds}s`,
    operation,
  ]);
  const readResult = async (): Promise<string> => {
    let last = '';
    for await (last of createInterface({ input: client.stdout })) {
      await (last === 'ready' ? begin() : end());
      client.stdin.write('\n');
    }
    return last;
  };
  const [result] = await Promise.all([readResult(), outputOf(client)]);
  const { firstError, ...seen } = Output.parse(JSON.parse(result));
  if (firstError !== undefined) console.error(`  first error: ${firstError}`);
  return seen;
}
