import { expect } from 'chai';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import {
  startReplica,
  type Clerk,
  type RunningReplica,
  type StartReplicaOptions,
} from '../../../src/index.js';
import type { Random } from '../../../src/runtime/random.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { untilAllServe } from '../../support/all-serve.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { socketDirectory } from '../../support/socket-directory.js';
import { CountedClerk } from './counted-clerk.js';
import type { Observed } from './report.js';
import { diskOptions, readOptions } from './variant.js';

export interface KeyValueClusterOptions {
  readonly serverCount: number;
  /** Source of the faults. */
  readonly random: Random;
}

/** The clients of the MIT labs have no timeout per attempt. */
export const noAttemptTimeoutMs = 600_000;

/** Replicas of the key/value service on Unix sockets. Subclasses inject the faults. Servers are numbered from 0. */
export abstract class KeyValueCluster implements Observed {
  #operationCount = 0;
  readonly #running = new Map<number, RunningReplica>();
  readonly #clerks = new Set<Clerk>();
  /** Failures for which replicas have stopped themselves. */
  readonly #failures: Error[] = [];

  /**
   * @param directory for sockets and data; removed on close
   * @param attemptTimeoutMs attempt timeout of the clerks; default: that of `Clerk`
   */
  protected constructor(
    private readonly directory: string,
    readonly peerCount: number,
    private readonly attemptTimeoutMs: number | undefined,
  ) {}

  abstract get rpcCount(): number;

  /** Ends every fault. */
  protected abstract endFaults(): void;

  /** Additional options for the start of a server. */
  protected abstract replicaOptions(server: number, directory: string): Partial<StartReplicaOptions>;

  /** Number of client calls so far. */
  get operationCount(): number {
    return this.#operationCount;
  }

  get servers(): readonly number[] {
    return Array.from({ length: this.peerCount }, (_, server) => server);
  }

  replica(server: number): RunningReplica {
    const replica = this.#running.get(server);
    if (replica === undefined) throw new RangeError(`server ${server} is not running`);
    return replica;
  }

  endpoint(server: number): string {
    return `unix:${join(this.directory, `${server}.sock`)}`;
  }

  /** Creates a clerk for these servers, in this order; by default for all. The cluster closes the clerk. */
  clerk(...servers: readonly number[]): Clerk {
    const targets = servers.length === 0 ? this.servers : servers;
    const { attemptTimeoutMs } = this;
    const clerk = new CountedClerk(
      {
        endpoints: targets.map((server) => this.endpoint(server)),
        timeoutMs: hangLimitMs,
        ...(attemptTimeoutMs === undefined ? {} : { attemptTimeoutMs }),
      },
      () => (this.#operationCount += 1),
    );
    this.#clerks.add(clerk);
    return clerk;
  }

  /** Creates one clerk for each server. */
  clerkForEach(): Clerk[] {
    return this.servers.map((server) => this.clerk(server));
  }

  /** Runs `body` with a new clerk and closes the clerk afterwards. */
  async withClerk<Value>(servers: readonly number[], body: (clerk: Clerk) => Promise<Value>): Promise<Value> {
    const clerk = this.clerk(...servers);
    try {
      return await body(clerk);
    } finally {
      await clerk.close();
      this.#clerks.delete(clerk);
    }
  }

  /** Starts stopped servers from their data directories. Servers in memory must not be restarted (R1). */
  async startServers(servers: readonly number[] = this.servers): Promise<void> {
    for (const server of servers) await this.#startServer(server);
  }

  /** Stops servers concurrently. */
  async stopServers(servers: readonly number[]): Promise<void> {
    await Promise.all(servers.map((server) => this.replica(server).close()));
    for (const server of servers) this.#running.delete(server);
  }

  /** Resolves when all running servers serve. */
  untilServing(): Promise<void> {
    return untilAllServe([...this.#running.values()]);
  }

  /** @throws Error if a replica has stopped itself, because clients may not have noticed */
  async close(): Promise<void> {
    this.endFaults();
    await Promise.all([...this.#clerks].map((clerk) => clerk.close()));
    await this.stopServers([...this.#running.keys()]);
    await rm(this.directory, { recursive: true, force: true });
    const [failure] = this.#failures;
    if (failure !== undefined) throw failure;
  }

  async #startServer(server: number): Promise<void> {
    const replica = await startReplica({
      ...readOptions,
      ...diskOptions(this.directory, server),
      ...this.replicaOptions(server, this.directory),
      id: server + 1,
      peers: this.servers.map((member) => ({
        id: member + 1,
        address: peerAddressOf(this.endpoint(member)),
      })),
      listen: this.endpoint(server),
      onFailure: (cause) => this.#failures.push(new Error(`server ${server} stopped itself`, { cause })),
    });
    this.#running.set(server, replica);
  }
}

/** Starts a cluster in a new temporary directory and waits until all servers serve. */
export async function startCluster<Cluster extends KeyValueCluster>(
  make: (directory: string) => Cluster,
): Promise<Cluster> {
  const cluster = make(await socketDirectory('synod-cluster-'));
  await cluster.startServers();
  await cluster.untilServing();
  return cluster;
}

/** Runs `body` on a cluster and closes the cluster afterwards, also after a failure. */
export async function withCluster<Cluster extends Pick<KeyValueCluster, 'close'>>(
  started: Promise<Cluster>,
  body: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const cluster = await started;
  try {
    await body(cluster);
  } finally {
    await cluster.close();
  }
}

export async function expectValue(clerk: Clerk, key: string, value: string): Promise<void> {
  expect(await clerk.get(key)).to.equal(value);
}

/** Expects the same value from every clerk. Returns the value. */
export async function expectSameValue(clerks: readonly Clerk[], key: string): Promise<string> {
  const [first, ...others] = clerks;
  if (first === undefined) throw new RangeError('there is no clerk to read with');
  const value = await first.get(key);
  for (const clerk of others) await expectValue(clerk, key, value);
  return value;
}
