import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { StatusClient } from '../../src/status/client.js';
import { untilServing } from '../load/raw-client.js';
import { delayedPorts } from './delay.js';
import type { Cluster, System } from './system.js';
import type { Workspace } from './workspace.js';

export const engines = ['omnipaxos', 'paxos'] as const;
export type Engine = (typeof engines)[number];

export const synodPaths = { put: '/synod.kv.v1.KVService/Put', get: '/synod.kv.v1.KVService/Get' };
export const etcdPaths = {
  put: '/etcdserverpb.KV/Put',
  get: '/etcdserverpb.KV/Range',
  txn: '/etcdserverpb.KV/Txn',
};

/** The commit of a checkout. */
function versionOf(checkout: string): string {
  const git = spawnSync('git', ['-C', checkout, 'describe', '--always', '--dirty'], { encoding: 'utf8' });
  return git.status === 0 ? `commit ${git.stdout.trim()}` : 'unknown commit';
}

/** Earlier versions serve clients and peers at one address. */
const hasPeerAddress = (program: string): boolean =>
  spawnSync(process.execPath, [program, 'serve', '--help'], { encoding: 'utf8' }).stdout.includes(
    '--peer-listen',
  );

/** Issues certificates, and returns the flags of `serve` and the authority. Clients need no certificate. */
function encrypt(
  program: string,
  directory: string,
): { readonly ca: string; readonly flags: readonly string[] } {
  const { status, stderr } = spawnSync(process.execPath, [program, 'certs', directory], { encoding: 'utf8' });
  if (status !== 0) throw new Error(stderr);
  const [ca, ...files] = ['ca.crt', 'server.crt', 'server.key', 'peer.crt', 'peer.key'].map((name) =>
    join(directory, name),
  );
  const names = ['--tls-cert', '--tls-key', '--peer-tls-cert', '--peer-tls-key'];
  const flags = names.flatMap((name, index) => [name, files[index] ?? '']);
  return { ca: ca ?? '', flags: [...flags, '--peer-tls-ca', ca ?? ''] };
}

async function statusOf(port: number, ca: string | undefined) {
  const client = new StatusClient(`127.0.0.1:${port}`, ca === undefined ? {} : { tls: { ca } });
  try {
    const status = await client.getStatus({ timeoutMs: 10_000 });
    if (!status.reachable) throw new Error(`${status.endpoint}: ${status.problem}`);
    return status;
  } finally {
    client.close();
  }
}

interface SynodOptions {
  readonly name: string;
  readonly engine: Engine;
  readonly checkout: string;
  /** Whether clients and replicas use TLS; default false. */
  readonly isEncrypted?: boolean;
  /** Default: those of `KVService`. */
  readonly paths?: Cluster['paths'];
}

/** Three replicas of the build in `checkout`. */
export const synod = (
  workspace: Workspace,
  { name, engine, checkout, isEncrypted = false, paths = synodPaths }: SynodOptions,
): System => ({
  kind: 'synod',
  name,
  version: versionOf(checkout),
  hasEtcdApi: paths === etcdPaths,
  // The library uses `KVService`.
  checkout: paths === synodPaths ? checkout : null,
  start: async (directory, delayMs = 0) => {
    const ports = await workspace.freePorts(3);
    const program = join(checkout, 'build/src/cli/main.js');
    const peerPorts = hasPeerAddress(program) ? await workspace.freePorts(3) : ports;
    const advertised = await delayedPorts(workspace, peerPorts, delayMs);
    const peers = advertised.map((port, index) => `${index + 1}=127.0.0.1:${port}`).join(',');
    const tls = isEncrypted ? encrypt(program, join(directory, 'tls')) : undefined;
    const processes = ports.map((port, index) =>
      workspace.spawn(process.execPath, [
        program,
        'serve',
        ...['--engine', engine, '--id', String(index + 1), '--peers', peers, '--log-level', 'error'],
        ...['--listen', `127.0.0.1:${port}`, '--data-dir', join(directory, String(index + 1))],
        ...(delayMs === 0 ? [] : ['--peer-listen', `127.0.0.1:${peerPorts[index] ?? 0}`]),
        ...(tls?.flags ?? []),
      ]),
    );
    const cluster: Cluster = {
      processes,
      ports,
      ...(tls && { ca: tls.ca }),
      paths,
      leader: async () => {
        const leader = (await statusOf(ports[0] ?? 0, tls?.ca)).leader?.id;
        return leader === undefined || leader === null ? 0 : leader - 1;
      },
      syncs: async () => {
        const statuses = await Promise.all(ports.map((port) => statusOf(port, tls?.ca)));
        return statuses.reduce((sum, { storage }) => sum + (storage?.durableLsn ?? 0), 0);
      },
    };
    await untilServing(cluster);
    return cluster;
  },
});
