import { join } from 'node:path';
import { untilServing } from '../load/raw-client.js';
import { delayedPorts } from './delay.js';
import { etcdPaths } from './synod.js';
import type { Cluster, System } from './system.js';
import type { Workspace } from './workspace.js';

async function metric(port: number, name: string): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  const line = text.split('\n').find((each) => each.startsWith(`${name} `));
  if (line === undefined) throw new Error(`etcd has no metric ${name}`);
  return Number(line.slice(name.length + 1));
}

/** Three members that run `program`. */
export const etcd = (workspace: Workspace, program: string, version: string): System => ({
  kind: 'etcd',
  name: `etcd ${version}`,
  version,
  hasEtcdApi: true,
  checkout: null,
  start: async (directory, delayMs = 0) => {
    const ports = await workspace.freePorts(3);
    const peerPorts = await workspace.freePorts(3);
    const advertised = await delayedPorts(workspace, peerPorts, delayMs);
    const url = (port: number | undefined) => `http://127.0.0.1:${port ?? 0}`;
    const members = advertised.map((port, index) => `m${index}=${url(port)}`).join(',');
    const processes = ports.map((port, index) =>
      workspace.spawn(program, [
        ...['--name', `m${index}`, '--data-dir', join(directory, String(index + 1))],
        ...['--listen-client-urls', url(port), '--advertise-client-urls', url(port)],
        ...[
          '--listen-peer-urls',
          url(peerPorts[index]),
          '--initial-advertise-peer-urls',
          url(advertised[index]),
        ],
        ...['--initial-cluster', members, '--initial-cluster-state', 'new', '--log-level', 'error'],
        ...['--quota-backend-bytes', '8000000000'],
      ]),
    );
    const cluster: Cluster = {
      processes,
      ports,
      paths: etcdPaths,
      leader: async () => {
        const leads = await Promise.all(ports.map((port) => metric(port, 'etcd_server_is_leader')));
        return Math.max(0, leads.indexOf(1));
      },
      syncs: async () => {
        const name = 'etcd_disk_wal_fsync_duration_seconds_count';
        const counts = await Promise.all(ports.map((port) => metric(port, name)));
        return counts.reduce((sum, count) => sum + count, 0);
      },
    };
    await untilServing(cluster);
    return cluster;
  },
});
