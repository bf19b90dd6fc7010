import { expect } from 'chai';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { etcdctl } from '../../differential/servers.js';
import { RunningCommand } from '../../../system/processes/command.js';
import {
  temporaryDirectory,
  type TemporaryDirectory,
} from '../../../system/processes/temporary-directory.js';
import { etcdMembers, runProgram, type EtcdMembers, type Product } from '../../../support/etcd-members.js';
import { freePorts } from '../../../support/free-ports.js';
import { stopProcesses, TestProcess } from '../../../support/process.js';
import { kube, kubeadm, startApiServer } from './control-plane.js';

const objectCount = 2000;
const configMaps = '/api/v1/namespaces/default/configmaps';

/** One port for each member, as a TCP load balancer has. Each change ends all connections. */
async function startBalancer() {
  const [ports, sockets] = [await freePorts(3), new Set<Socket>()];
  let target: EtcdMembers | undefined;
  for (const [index, port] of ports.entries())
    createServer({ noDelay: true }, (socket) => {
      if (target === undefined) return void socket.destroy();
      const member = connect({
        host: '127.0.0.1',
        port: Number(target.addresses[index]!.split(':')[1]),
        noDelay: true,
      });
      sockets.add(socket);
      pipeline(socket, member, socket, () => sockets.delete(socket.destroy()));
    })
      .listen(port, '127.0.0.1')
      .unref();
  const directTo = (cluster: EtcdMembers | undefined) => {
    target = cluster;
    for (const socket of sockets) socket.destroy();
  };
  return { urls: ports.map((port) => `http://127.0.0.1:${port}`).join(), directTo };
}

describe('a control plane of Kubernetes', function () {
  this.timeout(600_000);
  let directory: TemporaryDirectory;
  let balancer: Awaited<ReturnType<typeof startBalancer>>;
  let api: Awaited<ReturnType<typeof startApiServer>>;
  let cluster: EtcdMembers;
  let watch: TestProcess;
  let count = 0;
  const versions: number[] = [];

  const newCluster = (product: Product) =>
    etcdMembers(product, join(directory.path, `cluster-${(count += 1)}`), 3, [
      '--watch-progress-notify-interval=5s',
    ]);
  const cacheStarts = async () =>
    (await api.call('GET', '/metrics')).match(/^apiserver_watch_cache_initializations_total.*/gm)!;
  const write = () =>
    api.daemon.until('a write succeeds', async () => {
      const body = { metadata: { name: 'map-0' }, data: { count: String((count += 1)) } };
      const { metadata } = JSON.parse(await api.call('PUT', `${configMaps}/map-0`, body)) as {
        metadata: { resourceVersion: string };
      };
      return versions.push(Number(metadata.resourceVersion)) > 0;
    });

  /** Writes during a disturbance, prints the longest pause, and checks versions, watch, controllers, objects and caches. */
  async function survives(what: string, disturb: () => Promise<void>) {
    const before = await cacheStarts();
    const state = { isOver: false, pauseMs: 0 };
    const writing = async () => {
      while (!state.isOver) {
        await sleep(50);
        const startMs = performance.now();
        await write();
        state.pauseMs = Math.max(state.pauseMs, performance.now() - startMs);
      }
    };
    await Promise.all([writing(), disturb().finally(() => (state.isOver = true))]);
    console.log(`    ${what}: longest pause of writes ${Math.round(state.pauseMs)} ms`);
    await write();
    await watch.until('the watch has the last write', () => watch.output.includes(`${versions.at(-1)}\n`));
    const seen = watch.output.trim().split('\n').map(Number);
    for (const list of [versions, seen])
      expect(list).to.deep.equal([...new Set(list)].sort((one, other) => one - other));
    expect(seen).to.include.members(versions);
    const name = `app-${count}`;
    await runProgram(api.kubectl(`create deployment ${name} --image none`));
    await api.daemon.until('the controllers create a pod', async () =>
      (await api.call('GET', '/api/v1/pods')).includes(`"${name}-`),
    );
    const keys = await etcdctl(cluster.address, 'get --prefix --keys-only /registry/configmaps/default/map-');
    expect(keys.match(/map-/g)).to.have.lengthOf(objectCount);
    expect(await cacheStarts())
      .to.deep.equal(before)
      .and.have.length.above(20);
  }

  async function killAndRestart() {
    const leader = await cluster.leader();
    for (const [index, signal] of [
      [leader, 'SIGKILL'],
      [0, 'SIGTERM'],
      [1, 'SIGTERM'],
      [2, 'SIGTERM'],
    ] as const) {
      await cluster.daemons[index]!.stop(signal);
      await cluster.leader();
      await cluster.start([index]);
      // The API server reconnects after a backoff.
      await sleep(4000);
    }
  }

  async function switchTo(next: EtcdMembers) {
    balancer.directTo(next);
    await cluster.stop();
    cluster = next;
  }

  before(async () => {
    directory = await temporaryDirectory();
    [balancer, cluster] = [await startBalancer(), await newCluster('etcd')];
    await Promise.all([cluster.start(), kubeadm(directory.path)]);
    balancer.directTo(cluster);
    api = await startApiServer(directory.path, [`--etcd-servers=${balancer.urls}`]);
    // Nothing here would restart a manager that has lost its leader lease.
    new TestProcess([kube('kube-controller-manager'), api.config, '--secure-port=0', '--leader-elect=false']);
    const indexes = Array(objectCount).keys();
    const create = async () => {
      for (const index of indexes)
        await api.call('POST', configMaps, {
          metadata: { name: `map-${index}` },
          data: { text: 'x'.repeat(1000) },
        });
    };
    await Promise.all(Array.from({ length: 32 }, create));
    watch = new TestProcess(
      api.kubectl('get configmap map-0 --watch -o jsonpath={.metadata.resourceVersion}{"\\n"}'),
    );
    await watch.until('the watch is open', () => watch.output !== '');
  });
  after(async () => {
    await stopProcesses();
    await directory.remove();
  });

  it('is migrated to Synod', () =>
    survives('migration', async () => {
      const synod = await newCluster('synod');
      await synod.start();
      const words = ['migrate', '--from', cluster.addresses.join(), '--endpoints', synod.addresses.join()];
      const migrate = new RunningCommand([...words, '--fence']);
      await migrate.printed('stderr', /ready for the changeover/);
      balancer.directTo(undefined);
      migrate.write('\n');
      await migrate.printed('stderr', /Synod is open/);
      await switchTo(synod);
      for (const command of [new RunningCommand([...words, '--confirm']), migrate]) {
        const { exit, stderr } = await command.exited;
        expect(exit, stderr).to.equal(0);
      }
    }));

  it("survives the kill of Synod's leader and a rolling restart", () =>
    survives('failures of Synod', killAndRestart));

  it('returns to etcd from a backup', () =>
    survives('way back', async () => {
      const [etcd, file] = [await newCluster('etcd'), join(directory.path, 'backup.db')];
      balancer.directTo(undefined);
      await etcdctl(cluster.address, `snapshot save ${file}`);
      await etcd.restore(file);
      await etcd.start();
      await switchTo(etcd);
    }));
});
