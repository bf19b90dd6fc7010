import { expect } from 'chai';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../src/index.js';
import type { EngineName } from '../../src/replica/engine.js';
import { peerAddressOf } from '../../src/server/addresses.js';
import { commandPath } from '../processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../processes/temporary-directory.js';
import { Endpoint } from '../scenarios/durability/endpoint.js';
import { until } from '../support/until.js';
import { RoutedHosts } from './network.js';

const outageMs = 45_000;
const serviceLimitMs = 1000;
const lastReplicaLimitMs = 2000;
/** Keeps the missed writes few: the limits are for the new connections, and catching up depends on the processor. */
const writeIntervalMs = 50;
const ports: Readonly<Record<EngineName, number>> = { paxos: 7101, omnipaxos: 7102 };

/** Three replicas of one engine, one on each host, and a clerk that writes all the time. */
class Cluster {
  readonly #clerk: Clerk;
  readonly #endpoints: readonly Endpoint[];
  readonly #processes = new Map<number, ChildProcess>();
  #writing: Promise<void> | undefined;
  #isOver = false;
  #answers = 0;

  constructor(
    readonly engine: EngineName,
    private readonly network: RoutedHosts,
    private readonly directory: string,
  ) {
    const addresses = network.hosts.map((host) => this.#address(host));
    this.#clerk = new Clerk({ endpoints: addresses });
    this.#endpoints = addresses.map((address) => new Endpoint(address));
  }

  async start(): Promise<void> {
    for (const host of this.network.hosts) this.boot(host);
    await Promise.all(this.#endpoints.map((_, index) => this.#isUp(index, 0, 30_000)));
    this.#writing = this.#write();
  }

  boot(host: number): void {
    const peers = this.network.hosts.map((id) => `${id}=${peerAddressOf(this.#address(id))}`).join(',');
    const data = join(this.directory, `${this.engine}-${host}`);
    const [program = '', ...words] = [
      ...[...this.network.on(host), process.execPath, commandPath, 'serve', '--id', String(host)],
      ...['--peers', peers, '--engine', this.engine, '--data-dir', data, '--insecure'],
      ...['--log-level', 'error'],
    ];
    this.#processes.set(host, spawn(program, words, { stdio: ['ignore', 'ignore', 'inherit'] }));
  }

  async kill(host: number): Promise<void> {
    const child = this.#processes.get(host);
    if (child?.exitCode !== null) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#writing;
    await this.#clerk.close();
    for (const endpoint of this.#endpoints) endpoint.close();
    await Promise.all(this.network.hosts.map((host) => this.kill(host)));
  }

  /** Milliseconds from now until a write is answered, and until the last replica serves and has applied a later write. */
  async recovery(): Promise<{ readonly serviceMs: number; readonly lastReplicaMs: number }> {
    const healedMs = performance.now();
    const answers = this.#answers;
    await until('a write is answered', 120_000, () => this.#answers > answers || undefined);
    const serviceMs = performance.now() - healedMs;
    const applied = await Promise.all(
      this.#endpoints.map(async (endpoint) => (await endpoint.status())?.slots?.applied),
    );
    const newest = Math.max(...applied.map((slot) => slot ?? 0));
    await Promise.all(this.#endpoints.map((_, index) => this.#isUp(index, newest, 120_000)));
    return { serviceMs, lastReplicaMs: performance.now() - healedMs };
  }

  #address(host: number): string {
    return `${this.network.address(host)}:${ports[this.engine]}`;
  }

  #isUp(index: number, applied: number, limitMs: number): Promise<true> {
    return until(`replica ${index + 1} of ${this.engine} serves`, limitMs, async () => {
      const status = await this.#endpoints[index]?.status();
      return (status?.serving === true && (status.slots?.applied ?? 0) >= applied) || undefined;
    });
  }

  async #write(): Promise<void> {
    while (!this.#isOver) {
      await this.#clerk.put('key', String(this.#answers));
      this.#answers += 1;
      await sleep(writeIntervalMs);
    }
  }
}

/** Runs in a network namespace of its own: `make test-linux`. */
describe('clusters whose network heals', () => {
  let directory: TemporaryDirectory;
  let network: RoutedHosts;
  let clusters: readonly Cluster[];

  before(async function () {
    this.timeout(60_000);
    directory = await temporaryDirectory();
    network = new RoutedHosts(3);
    clusters = (['paxos', 'omnipaxos'] as const).map(
      (engine) => new Cluster(engine, network, directory.path),
    );
    await Promise.all(clusters.map((cluster) => cluster.start()));
  });
  after(async function () {
    this.timeout(60_000);
    network.heal();
    await Promise.all(clusters.map((cluster) => cluster.stop()));
    network.remove();
    await directory.remove();
  });

  const expectRecovery = async (): Promise<void> => {
    network.heal();
    const recoveries = await Promise.all(clusters.map((cluster) => cluster.recovery()));
    const texts = clusters.map(({ engine }, index) => {
      const { serviceMs, lastReplicaMs } = recoveries[index]!;
      return `${engine} answers after ${serviceMs.toFixed(0)} ms, on all replicas after ${lastReplicaMs.toFixed(0)} ms`;
    });
    console.log(`      ${texts.join('; ')}`);
    for (const { serviceMs, lastReplicaMs } of recoveries) {
      expect(serviceMs, 'until a write is answered').to.be.below(serviceLimitMs);
      expect(lastReplicaMs, 'until the last replica is back').to.be.below(lastReplicaLimitMs);
    }
  };

  for (const durationMs of [1000, 3000, 8000, outageMs]) {
    it(`recover at once after ${durationMs / 1000} s without any link`, async () => {
      network.dropAll();
      await sleep(durationMs);
      await expectRecovery();
    }).timeout(300_000);
  }

  it('take back a replica at once that was cut off for 45 s', async () => {
    network.isolate(1);
    await sleep(outageMs);
    await expectRecovery();
  }).timeout(300_000);

  it('recover at once after all links were down for 200 ms of each 400 ms', async () => {
    for (let round = 0; round < 25; round += 1) {
      network.dropAll();
      await sleep(200);
      network.heal();
      await sleep(200);
    }
    network.dropAll();
    await sleep(200);
    await expectRecovery();
  }).timeout(300_000);

  it('take back a replica at once that restarted while new connections were dropped for 8 s', async () => {
    network.dropNewConnections();
    await Promise.all(
      clusters.map(async (cluster) => {
        await cluster.kill(2);
        cluster.boot(2);
      }),
    );
    await sleep(8000);
    await expectRecovery();
  }).timeout(300_000);
});
