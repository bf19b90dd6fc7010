import { expect } from 'chai';
import { flaggedCluster, type FlaggedCluster } from '../../../system/processes/flagged-cluster.js';
import { runProgram } from '../../../support/etcd-members.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { runClient } from '../../../support/run-client.js';
import { kube, kubeadm, startApiServer } from './control-plane.js';

const namespace = '/api/v1/namespaces/default';
const leasePath = '/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager';
const labels = { app: 'web' };
const spec = { containers: [{ name: 'web', image: 'none' }] };
const event = {
  metadata: { generateName: 'flood-' },
  involvedObject: { kind: 'Pod', namespace: 'default', name: 'web' },
  message: 'x'.repeat(20_000),
};
const floodClients = 16;
/** The manager renews every 2 s, so these outlast its lease of 15 s. */
const renewalCount = 10;

interface Lease {
  readonly spec: { holderIdentity: string; renewTime: string; leaseTransitions: number };
}

describe('a control plane of Kubernetes with quotas', function () {
  this.timeout(600_000);
  let cluster: FlaggedCluster;
  let api: Awaited<ReturnType<typeof startApiServer>>;

  before(async () => {
    cluster = await flaggedCluster([]);
    // Without the quota of its prefix, the flood would soon fill this one.
    await Promise.all([
      cluster.start([1, 2, 3], ['--quota-backend-bytes', `${16 * 2 ** 20}`]),
      kubeadm(cluster.path),
    ]);
    api = await startApiServer(cluster.path, [
      `--etcd-servers=${cluster.addresses.map((address) => `http://${address}`).join()}`,
    ]);
    await api.call('POST', `${namespace}/serviceaccounts`, { metadata: { name: 'default' } });
  });
  after(async () => {
    await stopProcesses();
    await cluster.close();
  });

  it('deletes pods at their quota with headroom, which admits no new pod', async () => {
    const quota = async (line: string) => {
      const words = ['quota', 'set', '/registry/pods/', ...line.split(' '), '--json'];
      const { exitCode, stdout } = await runClient([...words, '--endpoints', cluster.addresses.join()]);
      expect(exitCode, stdout).to.equal(0);
      return (JSON.parse(stdout) as { quotas: [{ uses: [{ bytes: number }] }] }).quotas[0].uses[0];
    };
    const create = (name: string) => api.call('POST', `${namespace}/pods`, { metadata: { name }, spec });
    const kubectl = (line: string) => runProgram(api.kubectl(line));
    for (let index = 0; index < 10; index += 1) await create(`web-${index}`);
    const { bytes } = await quota('--bytes 1GiB');
    await quota(`--bytes ${bytes}`);
    expect(await kubectl('delete pod web-0').catch(String)).to.include('quota exceeded');

    await quota('--headroom 16MiB');
    expect(await create('new').catch(String)).to.include('quota exceeded');
    expect(await kubectl('delete pod web-0')).to.include('deleted');
    await create('new');

    // The prefix is far above this limit, and each deletion must refill the headroom for the next.
    await quota('--bytes 1 --headroom 20');
    await kubectl('delete pods --all');
    expect(await api.call('GET', `${namespace}/pods`)).to.include('"items":[]');
    await quota('--bytes 1GiB');
  });

  it('stops a flood of Events, while pods are created and the controller manager keeps its lead', async () => {
    const synod = (line: string) => runClient([...line.split(' '), '--endpoints', cluster.addresses.join()]);
    let isOver = false;
    try {
      const set = await synod('quota set /registry/events/ --bytes 8MiB --write-rate 2MiB');
      expect(set.exitCode, set.stderr).to.equal(0);
      const manager = new TestProcess([kube('kube-controller-manager'), api.config, '--secure-port=0']);
      const untilHas = (path: string, text: string) =>
        manager.until(`${path} has ${text}`, async () => (await api.call('GET', path)).includes(text));
      const lease = async () => (JSON.parse(await api.call('GET', leasePath)) as Lease).spec;
      await untilHas(leasePath, '"holderIdentity"');
      const { holderIdentity } = await lease();

      let lastError = '';
      const flood = Array.from({ length: floodClients }, async () => {
        while (!isOver)
          await api
            .call('POST', `${namespace}/events`, event)
            .catch((error: unknown) => (lastError = String(error)));
      });
      await manager.until('the quota is reached', () => lastError.includes('quota exceeded for prefix'));
      await api.call('POST', `${namespace}/pods`, { metadata: { name: 'single' }, spec });
      await api.call('POST', '/apis/apps/v1/namespaces/default/deployments', {
        metadata: { name: 'web' },
        spec: { replicas: 5, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
      });
      await untilHas('/apis/apps/v1/namespaces/default/deployments', '"updatedReplicas":5');
      const renewals = new Set<string>();
      await manager.until(
        'the manager renews its lease',
        async () => renewals.add((await lease()).renewTime).size >= renewalCount,
      );
      isOver = true;
      await Promise.all(flood);

      expect(await lease()).to.include({ holderIdentity, leaseTransitions: 0 });
      expect((await synod('quota list')).stdout).to.match(/(99|100)% .* 8MiB of 8MiB/);
    } finally {
      isOver = true;
    }
  });
});
