import { mkdirSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { EngineName } from '../../../../src/replica/engine/engine.js';
import { peerAddressOf } from '../../../../src/server/addresses.js';
import { freePorts } from '../../../support/free-ports.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import type { Observed } from '../report.js';
import { Endpoint } from './endpoint.js';
import { checkKilledDirectory } from './killed-directory.js';
import { readPointCounts } from './point-counts.js';
import type { PointCounts } from './points.js';
import { ReplicaProcess } from './replica-process.js';
import type { KillAt, ReplicaSettings } from './replica-settings.js';

export interface ClusterSettings extends Partial<Pick<ReplicaSettings, 'syncedOnly' | 'withoutSync'>> {
  /** The test expects a failure, so no logs are kept. Default false. */
  readonly mustFail?: boolean;
  /** Delay of file syncs by replica, in the order of ids. Default 0. */
  readonly syncDelaysMs?: readonly number[];
  /** After each kill, compare the data directory with the votes that the replica has sent. Default false. */
  readonly checksDirectories?: boolean;
  /** The default engine is `paxos`. */
  readonly options?: ReplicaSettings['options'];
  /** Default 3. */
  readonly replicaCount?: number;
  /** Parent of the data directories. Default: the cluster's temporary directory. */
  readonly dataRoot?: string;
}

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

  get engine(): EngineName {
    return this.settings.options?.engine ?? 'paxos';
  }

  get peerCount(): number {
    return this.ids.length;
  }

  /** Messages sent between replicas. */
  get rpcCount(): number {
    const counts = this.pointCounts();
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
        options: { ...options, engine: this.engine },
        syncedOnly,
        syncDelayMs: syncDelaysMs[id - 1] ?? 0,
        ...(withoutSync === undefined ? {} : { withoutSync }),
        peers: this.addresses.map((address, index) => ({ id: index + 1, address: peerAddressOf(address) })),
        listen: this.address(id),
        dataDirectory: this.dataDirectory(id),
        countsFile: join(this.#countsDirectory, String(this.#starts)),
        ...(this.settings.checksDirectories === true ? { sentFile: this.#sentFile(id) } : {}),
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
    for (const replica of killed) replica.kill('SIGKILL');
    for (const id of ids) await this.#afterKill(id);
  }

  /** Waits until a replica has killed itself at its configured point. */
  async waitForKill(id: number, limitMs = hangLimitMs): Promise<void> {
    const replica = this.replica(id);
    const { point, count } = replica.settings.killAt!;
    await this.#until(`replica ${id} passes ${point} ${count} times`, limitMs, () => replica.exit);
    await this.#afterKill(id);
  }

  async #afterKill(id: number): Promise<void> {
    const replica = this.replica(id);
    if ((await replica.exited).exit !== 'SIGKILL') throw this.#unexpectedExit(id, replica);
    this.#running.delete(id);
    if (this.settings.checksDirectories !== true || this.#isClosed) return;
    await checkKilledDirectory(this.dataDirectory(id), this.#sentFile(id));
  }

  /** The replicas that were started and not killed. */
  get runningIds(): readonly number[] {
    return [...this.#running.keys()];
  }

  async waitUntilServing(): Promise<void> {
    await this.#until('all replicas serve', hangLimitMs, async () => {
      this.expectRunning();
      const serving = await Promise.all([...this.#running.keys()].map((id) => this.endpoint(id).isServing()));
      return serving.every(Boolean) ? true : undefined;
    });
  }

  /** Running replicas that propose writes themselves: all of them, or only the leader. */
  async writers(): Promise<readonly number[]> {
    if (this.engine === 'paxos') return this.runningIds;
    return [await this.#until('a leader takes writes', hangLimitMs, () => this.leader())];
  }

  /** Undefined unless exactly one replica reports that it leads. */
  async leader(): Promise<number | undefined> {
    const statuses = await Promise.all(this.runningIds.map((id) => this.endpoint(id).status()));
    const leading = statuses.filter((status) => status?.leader?.phase === 'leading');
    return leading.length === 1 ? leading[0]?.replicaId : undefined;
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
    return this.#until('all replicas have the same state', hangLimitMs, async () => {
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

  #sentFile(id: number): string {
    return join(this.directory, `sent-${id}.jsonl`);
  }

  get #countsDirectory(): string {
    return join(this.directory, 'counts');
  }

  #unexpectedExit(id: number, replica: ReplicaProcess): Error {
    return new Error(`replica ${id} exited unexpectedly (${replica.exit}):\n${replica.output}`);
  }

  async #close(keepLogs: boolean): Promise<void> {
    this.#isClosed = true;
    for (const endpoint of this.#endpoints.values()) endpoint.close();
    await Promise.all([...this.#running.values()].map((replica) => replica.stop()));
    this.#finalCounts = this.pointCounts();
    if (!keepLogs) await rm(this.directory, { recursive: true });
    else for (const id of this.ids) await rm(this.dataDirectory(id), { recursive: true, force: true });
  }
}
