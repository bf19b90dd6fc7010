import { join } from 'node:path';
import type { Target } from '../load/slices.js';
import { ownCheckout, run } from './programs.js';
import { tlsFlags, type Cluster } from './system.js';
import type { Workspace } from './workspace.js';

const installation = 'build/apps/kubernetes';
const program = join(ownCheckout, installation, 'bin/kube-apiserver');

const tlsFiles = {
  'etcd-cafile': 'ca.crt',
  'etcd-certfile': 'client.crt',
  'etcd-keyfile': 'client.key',
  'tls-cert-file': 'server.crt',
  'tls-private-key-file': 'server.key',
  'client-ca-file': 'ca.crt',
  'service-account-key-file': 'server.crt',
  'service-account-signing-key-file': 'server.key',
};

/** Installs the Kubernetes of the tests unless it is there, and returns its name and version. */
export function installKubernetes(): string {
  run('make', ['-C', ownCheckout, `${installation}/.built`]);
  return run(program, ['--version']).trim();
}

/** Starts an API server on a cluster with TLS. The load waits until it is ready. */
export async function withApiServer(workspace: Workspace, cluster: Cluster): Promise<Target> {
  const [apiPort = 0] = await workspace.freePorts(1);
  workspace.serve(program, [
    `--etcd-servers=${cluster.ports.map((port) => `https://127.0.0.1:${port}`).join()}`,
    `--secure-port=${apiPort}`,
    '--bind-address=127.0.0.1',
    '--advertise-address=127.0.0.1',
    // The reconciler rejects a loopback address.
    '--endpoint-reconciler-type=none',
    // No controller runs that would create the service accounts of Pods.
    '--disable-admission-plugins=ServiceAccount',
    '--service-cluster-ip-range=10.96.0.0/16',
    '--service-account-issuer=https://kubernetes.default.svc',
    ...tlsFlags(cluster.certificates, tlsFiles),
  ]);
  return { ...cluster, apiServer: `https://127.0.0.1:${apiPort}` };
}
