import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Clerk, type ClerkOptions } from '../../../../src/client/index.js';
import { etcdMembers, runProgram, type EtcdMembers, type Product } from '../../../support/etcd-members.js';
import { freePorts } from '../../../support/free-ports.js';
import { startProxy, type ProxyName } from '../../../support/proxies.js';
import { hangLimitMs } from '../../../support/run-settings.js';

/** Three members of etcd or of Synod, which the tests of one file share. */
export class ProductCluster {
  members!: EtcdMembers;
  directory!: string;
  proxy: Awaited<ReturnType<typeof startProxy>> | undefined;
  readonly #clerks: Clerk[] = [];

  constructor(readonly product: Product) {}

  /** Returns a clerk that is closed after the test. */
  clerk(options: Partial<Omit<ClerkOptions, 'viewService'>> = {}): Clerk {
    const clerk = new Clerk({
      endpoints: this.proxy ? [this.proxy.address] : this.members.addresses,
      timeoutMs: hangLimitMs,
      ...options,
    });
    this.#clerks.push(clerk);
    return clerk;
  }

  /** The endpoints for a clerk that `killLeader` disconnects. */
  async leaderFirst(): Promise<string[]> {
    if (this.proxy) return [this.proxy.address];
    const { addresses } = this.members;
    const leader = await this.members.leader();
    return [...addresses.slice(leader), ...addresses.slice(0, leader)];
  }

  etcdctl(...words: string[]): Promise<string> {
    const flags = [`--endpoints=${this.members.address}`, '--command-timeout=60s', '--dial-timeout=60s'];
    return runProgram([resolve('build/interop/etcd/etcdctl'), ...flags, ...words]);
  }

  /** Kills the leader, runs `whileDown`, and starts the member again. */
  async killLeader(whileDown: () => Promise<unknown> = () => this.members.leader()): Promise<void> {
    const leader = await this.members.leader();
    await this.members.daemons[leader]!.stop();
    try {
      await whileDown();
    } finally {
      await this.members.start([leader]);
    }
  }

  /** Takes a backup. The returned function replaces the cluster by one that is restored from it, at the same addresses. */
  async backUp(): Promise<(...restoreFlags: string[]) => Promise<void>> {
    const { members } = this;
    const file = join(await mkdtemp(join(this.directory, 'backup-')), 'snapshot.db');
    await this.etcdctl('snapshot', 'save', file);
    return async (...restoreFlags) => {
      await members.stop();
      for (const index of members.addresses.keys()) await rm(members.directoryOf(index), { recursive: true });
      await members.restore(file, ...restoreFlags);
      await members.start();
    };
  }

  async closeClerks(): Promise<void> {
    await Promise.all(this.#clerks.splice(0).map((clerk) => clerk.close()));
  }
}

const fastElections = ['--heartbeat-interval=50', '--election-timeout=500'];

/** Declares the same tests for Synod and for etcd. */
export function describeOnBothProducts(title: string, declare: (cluster: ProductCluster) => void): void {
  for (const product of ['synod', 'etcd'] as const) describeOn(product, `${title}, on ${product}`, declare);
}

/** Behind a proxy, the members advertise no address that a clerk could use instead. */
export function describeOn(
  product: Product,
  title: string,
  declare: (cluster: ProductCluster) => void,
  proxy?: ProxyName,
): void {
  describe(title, () => {
    const cluster = new ProductCluster(product);
    before(async () => {
      cluster.directory = await mkdtemp(join(tmpdir(), 'synod-clerk-'));
      cluster.members = await etcdMembers(product, cluster.directory, 3, [
        ...(product === 'etcd' ? fastElections : []),
        ...(proxy ? [`--advertise-client-urls=http://127.0.0.1:${(await freePorts(1))[0]}`] : []),
      ]);
      await cluster.members.start();
      cluster.proxy = proxy && (await startProxy(proxy, cluster.members.addresses, cluster.directory));
    });
    afterEach(() => cluster.closeClerks());
    after(async () => {
      await cluster.proxy?.stop();
      await cluster.members.stop();
      await rm(cluster.directory, { recursive: true });
    });
    declare(cluster);
  });
}
