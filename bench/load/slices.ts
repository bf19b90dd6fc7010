import { z } from 'zod';
import { goProgram } from '../systems/programs.js';
import type { Cluster } from '../systems/system.js';
import { outputOf, type Workspace } from '../systems/workspace.js';

/** The work that bench/etcd/load gives to each cluster. */
export interface Load {
  readonly workload:
    | 'put'
    | 'get'
    | 'busy-get'
    | 'update'
    | 'pages'
    | 'watch'
    | 'fan-out'
    | 'light'
    | 'neighbour'
    | 'save'
    | 'defragment'
    | 'json-put'
    | 'json-get'
    | 'json-page'
    | 'lease'
    | 'renew'
    | 'lock'
    | 'kubernetes';
  readonly slices: number;
  /** The number of requests in a slice; for `light` of pairs, and for `kubernetes` of Pods. */
  readonly count: number;
  /** The number of requests in progress; default 64. */
  readonly clients?: number;
  readonly prefix?: string;
  /** The number of keys that exist below the prefix, or of watchers, leases or locks. */
  readonly keys?: number;
  /** Default 256. */
  readonly valueBytes?: number;
  /** The rate at which requests begin. Default: each client sends its next one at once. */
  readonly perSecond?: number;
  /** Where `save` writes. */
  readonly file?: string;
  /** Whether the client sets the rate, so that only latency and CPU time can differ. */
  readonly isPaced?: boolean;
}

export interface Target extends Cluster {
  /** The URL of a Kubernetes API server that keeps its objects in this cluster. */
  readonly apiServer?: string;
}

const Measured = z.object({
  operations: z.number(),
  seconds: z.number(),
  cpuSeconds: z.number(),
  p50Ms: z.number(),
  p99Ms: z.number(),
  /** The parts of `cpuSeconds` that the busiest member and the busiest thread have used. */
  memberSeconds: z.number(),
  threadSeconds: z.number(),
});
export type Measured = z.infer<typeof Measured>;

/** Gives the clusters their slices in alternation, and returns a result for each. Rejects if a request fails. */
export async function runSlices(
  workspace: Workspace,
  targets: readonly Target[],
  load: Load,
): Promise<Measured[]> {
  const clusters = targets.map(({ name, ports, processes, certificates, apiServer, hasGoClient }) => ({
    name,
    endpoints: ports.map((port) => `127.0.0.1:${port}`),
    pids: processes.map(({ pid }) => pid),
    certificates,
    apiServer,
    hasGoClient,
  }));
  const job = JSON.stringify({ clients: 64, valueBytes: 256, ...load, clusters });
  const output = await outputOf(workspace.spawn(goProgram('load'), [job]));
  return Measured.array().length(targets.length).parse(JSON.parse(output));
}
