import { expect } from 'chai';
import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { commandPath } from '../../../system/processes/command.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { runProgram } from '../../../support/etcd-members.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { kubeadm, startApiServer } from './control-plane.js';

const probes = ['startupProbe', 'livenessProbe', 'readinessProbe'] as const;

type Container = { command: string[]; ports: { name: string; containerPort: number }[] } & Record<
  (typeof probes)[number],
  { httpGet: { host: string; port: string; path: string } }
>;

describe("kubeadm's command line for etcd", () => {
  let directory: TemporaryDirectory;

  beforeEach(async () => (directory = await temporaryDirectory()));
  afterEach(async () => {
    await stopProcesses();
    await directory.remove();
  });

  it('runs Synod unchanged, passes the probes, and serves an API server that accepts the manifests', async () => {
    const { path } = directory;
    const printed = await (await kubeadm(path))('etcd', 'local', '--dry-run');
    const pod = parse(printed.replaceAll(/^\[.*$|^\t/gm, '')) as { spec: { containers: [Container] } };
    const [container] = pod.spec.containers;
    await symlink(commandPath, join(path, 'etcd'));
    const member = new TestProcess(container.command, { PATH: `${path}:${process.env['PATH']}` });
    for (const probe of probes) {
      const { host, port, path: page } = container[probe].httpGet;
      const { containerPort } = container.ports.find(({ name }) => name === port)!;
      await member.until(probe, async () => (await fetch(`http://${host}:${containerPort}${page}`)).ok);
    }
    expect(member.output).to.include('peer-trust-wide');
    const client = join(path, 'pki/apiserver-etcd-client');
    const { kubectl } = await startApiServer(path, [
      ...['--etcd-servers=https://127.0.0.1:2379', `--etcd-cafile=${path}/pki/etcd/ca.crt`],
      ...[`--etcd-certfile=${client}.crt`, `--etcd-keyfile=${client}.key`],
    ]);
    expect(await runProgram(kubectl('apply --validate=strict -f deploy/kubernetes'))).to.include(
      'statefulset.apps/synod created',
    );
    for (const group of [1, 2, 3]) await runProgram(kubectl(`create namespace synod-${group}`));
    const applied = await runProgram(kubectl('apply --validate=strict -k deploy/groups'));
    expect(applied.match(/statefulset.apps\/synod created/g)).to.have.length(3);
  });
});
