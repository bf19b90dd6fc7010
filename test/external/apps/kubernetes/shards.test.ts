import { expect } from 'chai';
import { setTimeout as sleep } from 'node:timers/promises';
import { StatusClient } from '../../../../src/status/client.js';
import { range } from '../../../api/etcd/etcd-client.js';
import { flaggedCluster, type FlaggedCluster } from '../../../system/processes/flagged-cluster.js';
import { runProgram } from '../../../support/etcd-members.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { runClient } from '../../../support/run-client.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { kube, kubeadm, startApiServer } from './control-plane.js';

const configMaps = '/api/v1/namespaces/default/configmaps';
const ours = `${configMaps}?labelSelector=test`;
const names = ['a', 'b', 'c'];
const prefixOf = (name: string) => `/registry/configmaps/default/${name}`;

interface Versioned {
  readonly metadata: { readonly name: string; readonly resourceVersion: string };
}

const versionOf = ({ metadata }: Versioned) => Number(metadata.resourceVersion);
const versionsIn = (events: string) =>
  events
    .split('\n')
    .slice(0, -1)
    .map((line) => versionOf((JSON.parse(line) as { object: Versioned }).object));

describe('a control plane of Kubernetes with ConfigMaps in three groups', function () {
  this.timeout(600_000);
  let groups: FlaggedCluster[] = [];
  let api: Awaited<ReturnType<typeof startApiServer>>;

  const synod = async (line: string) => {
    const { exitCode, stdout, stderr } = await runClient([
      ...line.split(' '),
      '--timeout',
      '60s',
      '--endpoints',
      groups[0]!.addresses.join(),
    ]);
    expect(exitCode, stderr).to.equal(0);
    return stdout;
  };
  const cacheStarts = async () =>
    (await api.call('GET', '/metrics')).match(/^apiserver_watch_cache_initializations_total.*/gm)!;
  const bodyOf = (name: string, count: number) => ({
    metadata: { name, labels: { test: 'yes' } },
    data: { text: `${count}`.padEnd(4000) },
  });

  /** As with etcd, a call fails if its replica is killed. */
  async function call<Result>(...request: Parameters<typeof api.call>) {
    let text = '';
    await api.daemon.until('a call succeeds', async () => (text = await api.call(...request)) !== '');
    return JSON.parse(text) as Result;
  }

  async function killLeader(group: FlaggedCluster) {
    const client = new StatusClient(group.addresses[0]!);
    const status = await client.getStatus({ timeoutMs: hangLimitMs });
    client.close();
    const leader = (status.reachable ? status.leader?.id : undefined) ?? 1;
    await group.kill([leader]);
    await sleep(2000);
    await group.start([leader]);
  }

  before(async () => {
    groups = await Promise.all(names.map(() => flaggedCluster(['--election-timeout', '500ms'])));
    await Promise.all([...groups.map((group) => group.start()), kubeadm(groups[0]!.path)]);
    const servers = groups[0]!.addresses.map((address) => `http://${address}`).join();
    api = await startApiServer(groups[0]!.path, [
      `--etcd-servers=${servers}`,
      '--event-ttl=10s',
      '--etcd-compaction-interval=20s',
    ]);
    new TestProcess([kube('kube-controller-manager'), api.config, '--secure-port=0', '--leader-elect=false']);
    await synod('shard allow /registry/ --depth 1');
    await synod('shard allow /registry/configmaps/ --each-key');
    for (const { addresses } of groups.slice(1)) await synod(`group add ${addresses[0]!}`);
    // The API server reads the key /registry/configmaps, which stays in group 1.
    await synod('shard move /registry/configmaps/ 2');
    await synod('shard move /registry/events/ 3');
    for (const [index, name] of names.entries()) {
      await api.call('POST', configMaps, bodyOf(name, 0));
      await synod(`shard move ${prefixOf(name)} ${index + 1}`);
    }
  });
  after(async () => {
    await stopProcesses();
    for (const group of groups) await group.close();
  });

  it('has no stale list, misses no event and rebuilds no cache, while shards move and leaders are killed', async () => {
    const before = await cacheStarts();
    const watch = new TestProcess(
      api.kubectl(`get --raw ${ours}&watch=1&resourceVersion=${versionOf(await call('GET', ours))}`),
    );
    const [ended, written] = [new AbortController(), new Array<number>()];
    let moves = 0;
    const write = async (name: string) => {
      for (let count = 1; !ended.signal.aborted; count += 1) {
        const version = versionOf(await call('PUT', `${configMaps}/${name}`, bodyOf(name, count)));
        written.push(version);
        const { items } = await call<{ items: Versioned[] }>('GET', ours);
        expect(versionOf(items.find(({ metadata }) => metadata.name === name)!)).to.equal(version);
        await sleep(50);
      }
    };
    const move = async () => {
      for (; !ended.signal.aborted; moves += 1)
        await Promise.all([
          sleep(1000),
          synod(`shard move ${prefixOf(names[moves % 3]!)} ${1 + ((moves + 1 + Math.floor(moves / 3)) % 3)}`),
        ]);
    };
    const kill = async () => {
      for (const group of groups) await sleep(6000).then(() => killLeader(group));
    };
    await Promise.all([...names.map(write), move(), kill()].map((work) => work.finally(() => ended.abort())));
    console.log(`    ${written.length} writes and lists, ${moves} moves, ${groups.length} killed leaders`);
    expect(moves, 'moves').to.be.at.least(1);
    expect(await cacheStarts(), api.daemon.output.match(/watch chan error.*/g)?.join('\n'))
      .to.deep.equal(before)
      .and.have.length.above(20);
    written.sort((one, other) => one - other);
    await watch.until(
      'the watch has the last write',
      () => versionsIn(watch.output).at(-1) === written.at(-1),
    );
    expect(versionsIn(watch.output)).to.deep.equal(written);
    const resume = async (version: number) =>
      expect(
        versionsIn(await api.call('GET', `${ours}&watch=1&timeoutSeconds=3&resourceVersion=${version}`)),
      ).to.deep.equal(written.filter((later) => later > version));
    await Promise.all(written.slice(-40).map(resume));
  });

  it('gives the objects of one kind rising resource versions under the recommended rule, while they move', async () => {
    await call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
      metadata: { name: 'widgets.example.com' },
      spec: {
        ...{ group: 'example.com', scope: 'Namespaced', names: { plural: 'widgets', kind: 'Widget' } },
        versions: [
          { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } },
        ],
      },
    });
    const kinds = [
      { prefix: '/registry/secrets/', root: '/api/v1', plural: 'secrets', type: {} },
      {
        ...{ prefix: '/registry/example.com/', root: '/apis/example.com/v1', plural: 'widgets' },
        type: { apiVersion: 'example.com/v1', kind: 'Widget' },
      },
    ];
    for (const { prefix, root, plural, type } of kinds) {
      const versions: number[] = [];
      for (const group of [3, 2, 1, 3]) {
        const moved = synod(`shard move ${prefix} ${group}`);
        for (let count = 0; count < 25; count += 1) {
          const path = `${root}/namespaces/${count % 2 === 0 ? 'default' : 'kube-system'}/${plural}`;
          versions.push(
            versionOf(await call('POST', path, { ...type, metadata: { generateName: 'ordered-' } })),
          );
        }
        await moved;
      }
      expect(versions).to.deep.equal([...new Set(versions)].sort((one, other) => one - other));
      expect(new Set(versions.map((version) => version % 1024)).size, 'groups that have written').to.equal(3);
      const split = await runClient([
        'shard',
        'split',
        `${prefix}${plural}/m`,
        '--endpoints',
        groups[0]!.addresses.join(),
      ]);
      expect(split.stderr.replaceAll(/\s+/g, ' ')).to.include('inside the unit');
    }
  });

  it('runs its controllers, expires events, and frees history in every group', async () => {
    const historyBytes = () =>
      Promise.all(
        groups.map(async ({ addresses }) =>
          Number(
            /^synod_history_bytes (.*)/m.exec(
              await (await fetch(`http://${addresses[0]!}/metrics`)).text(),
            )![1],
          ),
        ),
      );
    for (const [index, name] of names.entries()) {
      await synod(`shard move ${prefixOf(name)} ${index + 1}`);
      for (let count = 0; count < 8; count += 1)
        await call('PUT', `${configMaps}/${name}`, {
          metadata: { name },
          data: { text: `${count}`.padEnd(900_000) },
        });
    }
    const before = await historyBytes();
    const events = async () =>
      (await groups[0]!.client(1).range(range('/registry/events/', '/registry/events0'))).count;
    await runProgram(api.kubectl('create deployment app --image none'));
    await api.daemon.until('the controllers create a pod', async () =>
      (await api.call('GET', '/api/v1/pods')).includes('"app-'),
    );
    await api.daemon.until('an event is stored', async () => (await events()) > 0n);
    await api.daemon.until('the events expire', async () => (await sleep(500).then(events)) === 0n);
    await api.daemon.until('all groups compact', async () =>
      (await sleep(500).then(historyBytes)).every((bytes, index) => bytes < before[index]! / 2),
    );
  });
});
