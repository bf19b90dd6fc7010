import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { Agent, request } from 'node:https';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { runProgram } from '../../../support/etcd-members.js';
import { TestProcess } from '../../../support/process.js';

export const kube = (program: string): string => resolve('build/apps/kubernetes/bin', program);

/** Kubernetes refuses to advertise 127.0.0.1. These tests run in a network namespace with only a loopback device. */
export const nodeAddress = '192.0.2.1';

/** Issues kubeadm's certificates to `pki/`. Returns a function that runs further phases of `kubeadm init`. */
export async function kubeadm(directory: string) {
  if ((await runProgram(['ip', '-o', 'link', 'show', 'up'])).trim().includes('\n'))
    throw new Error('run this test with make test TEST=NAME');
  await runProgram(['ip', 'address', 'replace', `${nodeAddress}/32`, 'dev', 'lo']);
  const config = join(directory, 'kubeadm.yaml');
  const documents = [
    {
      kind: 'InitConfiguration',
      localAPIEndpoint: { advertiseAddress: nodeAddress },
      nodeRegistration: { name: 'node', criSocket: `unix://${directory}/none` },
    },
    {
      kind: 'ClusterConfiguration',
      kubernetesVersion: 'v1.34.3',
      certificatesDir: join(directory, 'pki'),
      etcd: { local: { dataDir: join(directory, 'data') } },
    },
  ];
  await writeFile(
    config,
    documents.map((one) => JSON.stringify({ apiVersion: 'kubeadm.k8s.io/v1beta4', ...one })).join('\n---\n'),
  );
  const phase = (...words: string[]) =>
    runProgram([kube('kubeadm'), 'init', 'phase', ...words, '--config', config], {
      KUBEADM_INIT_DRYRUN_DIR: directory,
    });
  await phase('certs', 'all');
  await phase('kubeconfig', 'super-admin', '--kubeconfig-dir', directory);
  return phase;
}

/** Starts kube-apiserver with the files of `kubeadm`. */
export async function startApiServer(directory: string, etcdFlags: readonly string[]) {
  const pki = (name: string) => join(directory, 'pki', name);
  const tokens = join(directory, 'tokens.csv');
  await writeFile(tokens, 'token,admin,1,system:masters\n');
  const daemon = new TestProcess([
    ...[
      kube('kube-apiserver'),
      ...etcdFlags,
      `--advertise-address=${nodeAddress}`,
      '--service-cluster-ip-range=10.96.0.0/16',
    ],
    ...[
      `--tls-cert-file=${pki('apiserver.crt')}`,
      `--tls-private-key-file=${pki('apiserver.key')}`,
      `--client-ca-file=${pki('ca.crt')}`,
    ],
    ...[`--service-account-key-file=${pki('sa.pub')}`, `--service-account-signing-key-file=${pki('sa.key')}`],
    ...[
      '--service-account-issuer=https://kubernetes.default.svc',
      '--authorization-mode=RBAC',
      `--token-auth-file=${tokens}`,
    ],
  ]);
  const agent = new Agent({ keepAlive: true, ca: readFileSync(pki('ca.crt')) });
  const headers = { authorization: 'Bearer token', 'content-type': 'application/json' };
  const call = (method: string, path: string, body?: object) =>
    new Promise<string>((done, fail) => {
      request(`https://${nodeAddress}:6443${path}`, { method, agent, headers }, (response) => {
        text(response).then(
          (content) => (response.statusCode! < 300 ? done(content) : fail(new Error(content))),
          fail,
        );
      })
        .on('error', fail)
        .end(body && JSON.stringify(body));
    });
  await daemon.until('the API server is ready', async () => (await call('GET', '/readyz')) === 'ok');
  await daemon.until(
    'it has a namespace',
    async () => (await call('GET', '/api/v1/namespaces/default')) !== '',
  );
  const config = `--kubeconfig=${join(directory, 'super-admin.conf')}`;
  const kubectl = (line: string) => [
    kube('kubectl'),
    config,
    `--cache-dir=${join(directory, 'cache')}`,
    ...line.split(' '),
  ];
  return { daemon, call, config, kubectl };
}
