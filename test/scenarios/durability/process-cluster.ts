import { mkdirSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { freePorts } from '../../support/free-ports.js';
import { until } from '../../support/until.js';
import type { Observed } from '../report.js';
import { engineOptions } from '../variant.js';
import { Endpoint } from './endpoint.js';
import { readPointCounts } from './point-counts.js';
import type { PointCounts } from './points.js';
import { ReplicaProcess } from './replica-process.js';
import type { KillAt, ReplicaSettings } from './replica-settings.js';

export interface ClusterSettings extends Partial<Pick<ReplicaSettings, 'syncedOnly' | 'withoutSync'>> {
  /** The test expects a failure, so no logs are kept. Default false. */
  readonly mustFail?: boolean;
  /** Delay of file syncs by replica, in the order of ids. Default 0. */
  readonly syncDelaysMs?: readonly number[];
  readonly options?: ReplicaSettings['options'];
  /** Default 3. */
  readonly replicaCount?: number;
  /** Parent of the data directories. Default: the cluster's temporary directory. */
  readonly dataRoot?: string;
}

const servingLimitMs = 60_000;
const sameStateLimitMs = 90_000;

/** A cluster of replica processes that tests can kill, pause and restart. Replica ids start at 1. */
export class ProcessCluster implements Observed {
  readonly ids: readonly number[];
  readonly #running = new Map<number, ReplicaProcess>();
  readonly #endpoints: ReadonlyMap<number, Endpoint>;
  #starts = 0;
  #isClosed = false;
  /** Set when the cluster has ended. */
  #finalCounts: PointCounts | undefined;
  operationCount = 0;

  private constructor(
    readonly directory: string,
    private readonly addresses: readonly string[],
    private readonly settings: ClusterSettings,
  ) {
    this.ids = addresses.map((_, index) => index + 1);
    this.#endpoints = new Map(addresses.map((address, index) => [index + 1, new Endpoint(address)]));
    mkdirSync(this.#countsDirectory);
  }

  /** Runs `body` with a serving cluster, then ends the cluster. Keeps the logs of the replicas after a failure. */
  static async with<Value>(
    settings: ClusterSettings,
    body: (cluster: ProcessCluster) => Promise<Value>,
  ): Promise<Value> {
    const directory = await mkdtemp(join(tmpdir(), 'synod-durability-'));
    const ports = await freePorts(settings.replicaCount ?? 3);
    const cluster = new ProcessCluster(
      directory,
      ports.map((port) => `127.0.0.1:${port}`),
      settings,
    );
    let hasFailed = true;
    try {
      for (const id of cluster.ids) cluster.start(id);
      await cluster.waitUntilServing();
      const value = await body(cluster);
      hasFailed = false;
      return value;
    } catch (error) {
      if (settings.mustFail === true) throw error;
      const logs = cluster.ids.map((id) => cluster.logPath(id)).join(' ');
      throw new Error(
        `${error instanceof Error ? error.message : String(error)}\n(logs of the replicas: ${logs})`,
        {
          cause: error,
        },
      );
    } finally {
      await cluster.#close(hasFailed && settings.mustFail !== true);
    }
  }

  get peerCount(): number {
    return this.ids.length;
  }

  /** Messages sent between replicas. */
  get rpcCount(): number {
    const counts = this.pointCounts();
    // OmniPaxos messages are not counted. Each frame of the log is caused by at least one.
    if (this.#engine === 'omnipaxos') return counts['frame-synced'];
    return counts['prepare-sent'] + counts['accept-sent'] + counts['decide-sent'];
  }

  /** Passes of each point by all processes so far. */
  pointCounts(): PointCounts {
    return this.#finalCounts ?? readPointCounts(this.#countsDirectory);
  }

  address(id: number): string {
    return this.endpoint(id).address;
  }

  endpoint(id: number): Endpoint {
    const endpoint = this.#endpoints.get(id);
    if (endpoint === undefined) throw new RangeError(`there is no replica ${id}`);
    return endpoint;
  }

  dataDirectory(id: number): string {
    return join(this.settings.dataRoot ?? this.directory, `data-${id}`);
  }

  logPath(id: number): string {
    return join(this.directory, `replica-${id}.log`);
  }

  /** Process of a replica that was started and not killed. */
  replica(id: number): ReplicaProcess {
    const replica = this.#running.get(id);
    if (replica === undefined) throw new Error(`replica ${id} is down`);
    return replica;
  }

  /** @throws Error after the end of the cluster: a failed test can leave work behind that restarts killed replicas */
  start(id: number, killAt?: KillAt): ReplicaProcess {
    if (this.#isClosed) throw new Error(`replica ${id} cannot start: the cluster has ended`);
    if (this.#running.has(id)) throw new Error(`replica ${id} is already running`);
    this.#starts += 1;
    const { options = {}, syncedOnly = false, syncDelaysMs = [], withoutSync } = this.settings;
    const replica = new ReplicaProcess(
      {
        id,
        options: { ...engineOptions, ...options },
        syncedOnly,
        syncDelayMs: syncDelaysMs[id - 1] ?? 0,
        ...(withoutSync === undefined ? {} : { withoutSync }),
        peers: this.addresses.map((address, index) => ({ id: index + 1, address: peerAddressOf(address) })),
        listen: this.address(id),
        dataDirectory: this.dataDirectory(id),
        countsFile: join(this.#countsDirectory, String(this.#starts)),
        ...(killAt === undefined ? {} : { killAt }),
      },
      this.logPath(id),
    );
    this.#running.set(id, replica);
    return replica;
  }

  /** Kills replicas at the same time, and waits until they have exited. */
  async kill(...ids: readonly number[]): Promise<void> {
    const killed = ids.map((id) => this.replica(id));
    for (const replica of killed) replica.signal('SIGKILL');
    for (const [index, replica] of killed.entries()) {
      const ending = await replica.exited;
      if (ending !== 'SIGKILL') throw this.#unexpectedExit(ids[index]!, replica);
      this.#running.delete(ids[index]!);
    }
  }

  /** Waits until a replica has killed itself at its configured point. */
  async waitForKill(id: number, limitMs: number): Promise<void> {
    const replica = this.replica(id);
    const { point, count } = replica.settings.killAt!;
    await this.#until(`replica ${id} passes ${point} ${count} times`, limitMs, () => replica.exit);
    if (replica.exit !== 'SIGKILL') throw this.#unexpectedExit(id, replica);
    this.#running.delete(id);
  }

  async waitUntilServing(): Promise<void> {
    await this.#until('all replicas serve', servingLimitMs, async () => {
      this.expectRunning();
      const serving = await Promise.all([...this.#running.keys()].map((id) => this.endpoint(id).isServing()));
      return serving.every(Boolean) ? true : undefined;
    });
  }

  /** Running replicas that accept writes: all of them, or only the leader. */
  async writers(): Promise<readonly number[]> {
    if (this.#engine === 'paxos') return [...this.#running.keys()];
    return this.#until('a leader takes writes', servingLimitMs, async () => {
      const statuses = await Promise.all([...this.#running.keys()].map((id) => this.endpoint(id).status()));
      const leading = statuses.filter((status) => status?.leader?.phase === 'leading');
      const [leader] = leading;
      return leading.length === 1 && leader !== undefined ? [leader.replicaId] : undefined;
    });
  }

  /** @throws Error if a replica has exited without being killed by the test */
  expectRunning(): void {
    for (const [id, replica] of this.#running)
      if (replica.exit !== undefined) throw this.#unexpectedExit(id, replica);
  }

  /** Waits until all replicas have applied the same slots, and compares their digests. */
  async waitForSameState(): Promise<{
    readonly through: number;
    readonly digest: string;
    readonly keys: number;
  }> {
    return this.#until('all replicas have the same state', sameStateLimitMs, async () => {
      this.expectRunning();
      const states = await Promise.all(this.ids.map((id) => this.#state(id)));
      const [first, ...others] = states;
      if (first === undefined || first.through < 0) return undefined;
      if (others.some(({ through }) => through !== first.through)) return undefined;
      for (const { digest } of others) {
        if (digest !== first.digest)
          throw new Error(`digests differ at slot ${first.through}: ${JSON.stringify(states)}`);
      }
      return first;
    });
  }

  /** Describes the state of each running replica for error messages. */
  async describeReplicas(): Promise<string> {
    const descriptions = [...this.#running.keys()].map(async (id) => {
      const status = await this.endpoint(id).status();
      const trouble = status === undefined ? 'does not reply' : status.trouble || 'is healthy';
      return `replica ${id}: ${trouble}, applied ${status?.slots?.applied ?? 'nothing'}`;
    });
    return (await Promise.all(descriptions)).join('; ');
  }

  async #until<Value>(
    what: string,
    limitMs: number,
    poll: () => Value | undefined | Promise<Value | undefined>,
  ) {
    try {
      return await until(what, limitMs, poll);
    } catch (error) {
      this.expectRunning();
      throw new Error(
        `${error instanceof Error ? error.message : String(error)} (${await this.describeReplicas()})`,
        {
          cause: error,
        },
      );
    }
  }

  async #state(id: number) {
    const status = await this.endpoint(id).status();
    return {
      through: status?.slots?.applied ?? -1,
      digest: status?.digest ?? '',
      keys: status?.keyCount ?? 0,
    };
  }

  get #engine() {
    return this.settings.options?.engine ?? engineOptions.engine ?? 'paxos';
  }

  get #countsDirectory(): string {
    return join(this.directory, 'counts');
  }

  #unexpectedExit(id: number, replica: ReplicaProcess): Error {
    return new Error(`replica ${id} exited unexpectedly (${replica.exit}):\n${replica.lastOutput()}`);
  }

  async #close(keepLogs: boolean): Promise<void> {
    this.#isClosed = true;
    for (const endpoint of this.#endpoints.values()) endpoint.close();
    await Promise.all([...this.#running.values()].map((replica) => replica.kill()));
    this.#finalCounts = this.pointCounts();
    if (!keepLogs) await rm(this.directory, { recursive: true });
    else for (const id of this.ids) await rm(this.dataDirectory(id), { recursive: true, force: true });
  }
}
