import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { range } from '../../../api/etcd/etcd-client.js';
import { flaggedCluster } from '../../../system/processes/flagged-cluster.js';
import { archivedThrough } from '../../../backup/archive/archived-cluster.js';
import { runProgram } from '../../../support/etcd-members.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { runClient } from '../../../support/run-client.js';
import { kube, kubeadm, startApiServer } from './control-plane.js';

const metadata = { name: 'web' };
const labels = { app: 'web' };
const storage = { storage: '1Gi' };
const accessModes = ['ReadWriteOnce'];

const clusterObjects = {
  '/apis/apiextensions.k8s.io/v1/customresourcedefinitions': {
    metadata: { name: 'carts.example.com' },
    spec: {
      group: 'example.com',
      scope: 'Namespaced',
      names: { plural: 'carts', kind: 'Cart' },
      versions: [
        { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } },
      ],
    },
  },
  '/api/v1/persistentvolumes': {
    metadata,
    spec: { capacity: storage, accessModes, hostPath: { path: '/none' } },
  },
};

const shopObjects = {
  '/api/v1/namespaces/shop/persistentvolumeclaims': {
    metadata,
    spec: { accessModes, resources: { requests: storage } },
  },
  '/api/v1/namespaces/shop/services': { metadata, spec: { selector: labels, ports: [{ port: 80 }] } },
  '/apis/apps/v1/namespaces/shop/deployments': {
    metadata,
    spec: {
      replicas: 2,
      selector: { matchLabels: labels },
      template: {
        metadata: { labels },
        spec: {
          containers: [{ name: 'web', image: 'none' }],
          volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'web' } }],
        },
      },
    },
  },
  '/apis/example.com/v1/namespaces/shop/carts': { apiVersion: 'example.com/v1', kind: 'Cart', metadata },
};

/** There are two pods, and one object of each other kind. */
const kinds = 'deploy,rs,pods,svc,endpoints,endpointslices,pvc,sa,cm,carts';

interface Item {
  readonly kind: string;
  readonly metadata: { resourceVersion?: string };
}

/** The words of the two commands in the steps of the manual. */
const [historyWords, undoWords] = [
  ...readFileSync('docs/operate/backup.md', 'utf8').matchAll(/\.\/synod (.*namespaces?.shop.*)/g),
].map(([, line]) => line!.match(/'.*'|\S+/g)!);

describe('a deleted namespace of Kubernetes', function () {
  this.timeout(600_000);

  it('returns by the steps of docs/operate/backup.md, and the controller manager leaves it unchanged for a minute', async () => {
    const cluster = await flaggedCluster([]);
    const archive = join(cluster.path, 'backups');
    const synod = (words: readonly string[], to = '') => {
      const filled = words.map((word) => word.replace('/var/backups/synod', archive).replace(/^'.*/, to));
      return runClient([...filled, '--endpoints', cluster.addresses.join()]);
    };
    const revision = async () => (await cluster.client(1).range(range('any'))).header!.revision;
    try {
      await Promise.all([
        cluster.start([1], ['--backup-dir', archive, '--backup-archive']),
        cluster.start([2, 3]),
        kubeadm(cluster.path),
      ]);
      const api = await startApiServer(cluster.path, [
        `--etcd-servers=${cluster.addresses.map((address) => `http://${address}`).join()}`,
      ]);
      const startManager = () =>
        new TestProcess([
          kube('kube-controller-manager'),
          api.config,
          '--secure-port=0',
          '--leader-elect=false',
        ]);
      const kubectl = (line: string) => runProgram(api.kubectl(`--namespace shop ${line}`));
      const objects = async () => {
        const listed = await kubectl(`get ${kinds} -o json`);
        const namespace = JSON.parse(await api.call('GET', '/api/v1/namespaces/shop')) as Item;
        const items = [namespace, ...(JSON.parse(listed) as { items: Item[] }).items];
        for (const item of items) delete item.metadata.resourceVersion;
        return items;
      };
      const untilHas = (path: string, text: string) =>
        api.daemon.until(`${path} has ${text}`, async () => (await api.call('GET', path)).includes(text));
      const untilVolumeIs = (phase: string) =>
        untilHas('/api/v1/persistentvolumes/web', `"phase":"${phase}"`);

      for (const [path, body] of Object.entries(clusterObjects)) await api.call('POST', path, body);
      const manager = startManager();
      for (const name of ['shop', 'shop-old'])
        await api.call('POST', '/api/v1/namespaces', { metadata: { name } });
      await untilHas('/api/v1/namespaces/shop/serviceaccounts', '"default"');
      for (const [path, body] of Object.entries(shopObjects)) await api.call('POST', path, body);
      await untilHas('/api/v1/namespaces/shop/persistentvolumeclaims', '"phase":"Bound"');
      await untilHas('/apis/apps/v1/namespaces/shop/deployments', '"updatedReplicas":2');
      await manager.until('all objects exist', async () => (await objects()).length === 12);
      const before = await objects();
      await archivedThrough(archive, await revision());
      const du = await synod(['du', '--limit', '100']);
      for (const kind of ['configmaps', 'services/specs', 'apiregistration.k8s.io/apiservices'])
        expect(du.stdout).to.include(`"/registry/${kind}/"`);
      const watch = new TestProcess(
        api.kubectl('get services --namespace shop --watch --output-watch-events'),
      );
      await watch.printed('stdout', /ADDED +web/);

      await kubectl('delete namespace shop shop-old');
      await untilVolumeIs('Released');
      await archivedThrough(archive, await revision());
      await cluster.client(1).compact({ revision: await revision(), physical: true });

      await manager.stop('SIGTERM');
      const changes = (await synod(historyWords!)).stdout;
      const start = [...changes.matchAll(/^(\d+) .* update /gm)].at(-1)![1]!;
      expect((await synod(undoWords!, start)).stderr).to.include('was already being deleted');
      const preview = await synod(undoWords!, `${Number(start) - 1}`);
      expect(preview.stderr).to.include('kube-controller-manager');
      const written = await runClient(/^ {2}synod (.*)$/m.exec(preview.stdout)![1]!.split(' '));
      expect(written.exitCode, written.stderr).to.equal(0);
      expect(await objects()).to.deep.equal(before);
      await watch.printed('stdout', /DELETED +web[^]*ADDED +web/);
      const restarted = startManager();

      await untilVolumeIs('Bound');
      await sleep(60_000);
      await restarted.until('it still runs', () => true);
      expect(await objects()).to.deep.equal(before);
      await kubectl('label service web usable=yes');
      expect(await kubectl('get namespaces')).not.to.include('shop-old');
      expect((await synod(['backup', 'verify', archive])).stdout).to.include('equals the cluster');
    } finally {
      await stopProcesses();
      await cluster.close();
    }
  });
});
