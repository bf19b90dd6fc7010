import { fileURLToPath } from 'node:url';
import { untilServing } from '../load/raw-client.js';
import { synodPaths } from './synod.js';
import type { Cluster, System } from './system.js';
import type { Workspace } from './workspace.js';

const program = fileURLToPath(new URL('../grpc-echo.js', import.meta.url));

/** One process that answers each call at once. */
export const grpcEcho = (workspace: Workspace): System => ({
  kind: 'reference',
  name: 'grpc-js echo',
  version: `Node.js ${process.version}`,
  hasEtcdApi: false,
  checkout: null,
  start: async () => {
    const ports = await workspace.freePorts(1);
    const cluster: Cluster = {
      processes: [workspace.spawn(process.execPath, [program, ...ports.map(String)])],
      ports,
      paths: synodPaths,
      leader: () => Promise.resolve(0),
      syncs: () => Promise.resolve(null),
    };
    await untilServing(cluster);
    return cluster;
  },
});
