import { expect } from 'chai';
import { join } from 'node:path';
import { parse } from 'yaml';
import { temporaryDirectory } from '../../../system/processes/temporary-directory.js';
import { programOf, runProgram } from '../../../support/etcd-members.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { history, synod } from '../../../trail/recorded.js';
import { kubeadm, startApiServer } from './control-plane.js';

describe('a control plane of Kubernetes with a trail', function () {
  this.timeout(600_000);

  it('traces a key that etcdctl has deleted to its certificate, and gets it back by time', async () => {
    const directory = await temporaryDirectory();
    const { path } = directory;
    try {
      const printed = await (await kubeadm(path))('etcd', 'local', '--dry-run');
      const pod = parse(printed.replaceAll(/^\[.*$|^\t/gm, '')) as {
        spec: { containers: [{ command: string[] }] };
      };
      const flags = pod.spec.containers[0].command.slice(1);
      const member = new TestProcess([
        ...programOf('synod', 'etcd'),
        ...flags,
        `--trail-dir=${join(path, 'trail')}`,
      ]);
      await member.until('it is ready', async () => (await fetch('http://127.0.0.1:2381/readyz')).ok);
      const endpoint = 'https://127.0.0.1:2379';
      const ca = join(path, 'pki/etcd/ca.crt');
      const server = join(path, 'pki/apiserver-etcd-client');
      const person = join(path, 'pki/etcd/healthcheck-client');
      const api = await startApiServer(path, [
        `--etcd-servers=${endpoint}`,
        `--etcd-cafile=${ca}`,
        `--etcd-certfile=${server}.crt`,
        `--etcd-keyfile=${server}.key`,
      ]);
      const kubectl = (line: string) => runProgram(api.kubectl(line));
      const shown = () =>
        kubectl('get configmap prices --ignore-not-found -o custom-columns=:.metadata.uid,:.data');
      await kubectl('create configmap prices --from-literal=tea=3');
      const before = await shown();

      const key = '/registry/configmaps/default/prices';
      const identity = ['--cert', `${person}.crt`, '--key', `${person}.key`];
      await runProgram(['etcdctl', '--endpoints', endpoint, '--cacert', ca, ...identity, 'del', key], {
        ETCDCTL_API: '3',
      });
      expect((await shown()).trim()).to.equal('');

      const at = ['--endpoints', '127.0.0.1:2379', '--ca', ca, ...identity];
      const { changes } = await history(key, ...at);
      expect(changes.map(({ kind, by }) => `${kind} by ${by?.user}@${by?.address}`)).to.deep.equal([
        'delete by kube-etcd-healthcheck-client@127.0.0.1',
        'create by kube-apiserver-etcd-client@127.0.0.1',
      ]);
      const time = new Date(Date.parse(changes[0]!.time!) - 1).toISOString();
      expect(await synod('undo', '--exact', key, '--to', time, '--yes', ...at)).to.include('1 key restored');
      expect(await shown()).to.equal(before);
    } finally {
      await stopProcesses();
      await directory.remove();
    }
  });
});
