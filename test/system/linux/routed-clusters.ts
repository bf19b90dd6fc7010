import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Clerk } from '../../../src/index.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { commandPath } from '../processes/command.js';
import { temporaryDirectory, type TemporaryDirectory } from '../processes/temporary-directory.js';
import { Endpoint } from '../../correctness/scenarios/durability/endpoint.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';
import { RoutedHosts } from './network.js';

/** Keeps the missed writes few: recovery is about new connections, and catching up depends on the processor. */
const writeIntervalMs = 50;
const ports: Readonly<Record<EngineName, number>> = { paxos: 7101, omnipaxos: 7102 };

export interface Recovery {
  readonly engine: EngineName;
  /** Until a write is answered. */
  readonly serviceMs: number;
  /** Until the last replica serves and has applied a later write. */
  readonly lastReplicaMs: number;
}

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
    this.#clerk = new Clerk({ endpoints: addresses, timeoutMs: hangLimitMs });
    this.#endpoints = addresses.map((address) => new Endpoint(address));
  }

  async start(): Promise<void> {
    for (const host of this.network.hosts) this.boot(host);
    await Promise.all(this.#endpoints.map((_, index) => this.#isUp(index, 0)));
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
    if (child?.exitCode !== null || child.signalCode !== null) return;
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

  async recovery(): Promise<Recovery> {
    const healedMs = performance.now();
    // The response to the write in progress may have been sent before.
    const answers = this.#answers;
    await until('a write is answered', hangLimitMs, () => this.#answers > answers + 1 || undefined);
    const serviceMs = performance.now() - healedMs;
    const applied = await Promise.all(
      this.#endpoints.map(async (endpoint) => (await endpoint.status())?.slots?.applied),
    );
    const newest = Math.max(...applied.map((slot) => slot ?? 0));
    await Promise.all(this.#endpoints.map((_, index) => this.#isUp(index, newest)));
    return { engine: this.engine, serviceMs, lastReplicaMs: performance.now() - healedMs };
  }

  #address(host: number): string {
    return `${this.network.address(host)}:${ports[this.engine]}`;
  }

  #isUp(index: number, applied: number): Promise<true> {
    return until(`replica ${index + 1} of ${this.engine} serves`, hangLimitMs, async () => {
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

/** A cluster of each voting engine on three routed hosts. Requires a network namespace in which this process is root. */
export class RoutedClusters {
  readonly network = new RoutedHosts(3);
  readonly clusters: readonly Cluster[];

  static async start(): Promise<RoutedClusters> {
    const started = new RoutedClusters(await temporaryDirectory());
    try {
      await Promise.all(started.clusters.map((cluster) => cluster.start()));
      return started;
    } catch (error) {
      await started.stop();
      throw error;
    }
  }

  private constructor(private readonly directory: TemporaryDirectory) {
    const engines = ['paxos', 'omnipaxos'] as const;
    this.clusters = engines.map((engine) => new Cluster(engine, this.network, directory.path));
  }

  /** Waits until each cluster has answered a write, and all its replicas serve. */
  recoveries(): Promise<readonly Recovery[]> {
    return Promise.all(this.clusters.map((cluster) => cluster.recovery()));
  }

  async stop(): Promise<void> {
    this.network.heal();
    await Promise.all(this.clusters.map((cluster) => cluster.stop()));
    this.network.remove();
    await this.directory.remove();
  }
}
