import type { Clerk, StartReplicaOptions } from '../../../../src/index.js';
import type { Random } from '../../../../src/runtime/random.js';
import { hangLimitMs } from '../../../support/run-settings.js';
import { until } from '../../../support/until.js';
import { ClientFaults } from '../client-faults.js';
import {
  KeyValueCluster,
  startCluster,
  withCluster,
  type KeyValueClusterOptions,
} from '../key-value-cluster.js';
import { shuffled } from '../random-choices.js';
import { StreamFaults } from '../stream-faults.js';
import { isLate } from './election-timeout.js';

export interface KvomnipaxosClusterOptions extends KeyValueClusterOptions {
  /** Whether servers run on disk, as set by the variant of the run. Default false. */
  readonly disk?: boolean;
  /** Attempt timeout of the clerks; default: that of `Clerk`. */
  readonly attemptTimeoutMs?: number;
  /** Options of every replica; default: the defaults of the product. */
  readonly replicaOptions?: Pick<
    StartReplicaOptions,
    'electionTimeoutMs' | 'wrapDisk' | 'segmentBytes' | 'logLimitSlots' | 'logLimitBytes'
  >;
}

/**
 * Replicas of the omnipaxos engine. All traffic between replicas passes faulty links. Client calls are lost only while
 * the whole network is unreliable.
 */
export class KvomnipaxosCluster extends KeyValueCluster {
  readonly faults: StreamFaults;
  readonly #clients: readonly ClientFaults[];

  private constructor(
    directory: string,
    private readonly options: KvomnipaxosClusterOptions,
  ) {
    const { serverCount, random } = options;
    super(directory, serverCount, options.attemptTimeoutMs);
    this.faults = new StreamFaults(serverCount, random);
    this.#clients = this.servers.map(() => new ClientFaults(random, this.faults.tally));
  }

  static start(options: KvomnipaxosClusterOptions): Promise<KvomnipaxosCluster> {
    return startCluster((directory) => new KvomnipaxosCluster(directory, options));
  }

  /** Runs `body` on a new cluster and closes the cluster afterwards. */
  static with(
    options: KvomnipaxosClusterOptions,
    body: (cluster: KvomnipaxosCluster) => Promise<void>,
  ): Promise<void> {
    return withCluster(KvomnipaxosCluster.start(options), body);
  }

  /** Counts two messages between servers as one RPC, and every client attempt as one. */
  override get rpcCount(): number {
    return this.faults.rpcCount + this.#clients.reduce((sum, { callCount }) => sum + callCount, 0);
  }

  /** `rpcCount` without heartbeats. */
  get operationRpcCount(): number {
    return this.rpcCount - this.faults.heartbeatCount;
  }

  /** Number of client calls sent to one server. */
  callsAt(server: number): number {
    return this.#client(server).callCount;
  }

  /** Switches message loss and delays on or off, for servers and clients. */
  setUnreliable(unreliable: boolean): void {
    this.faults.setUnreliable(unreliable);
    for (const client of this.#clients) client.unreliable = unreliable;
  }

  /** Creates a clerk that tries the servers in random order. */
  withFreshClerk<Value>(random: Random, body: (clerk: Clerk) => Promise<Value>): Promise<Value> {
    return this.withClerk(shuffled(this.servers, random), body);
  }

  /** The server that considers itself the leader, with the highest ballot. */
  get leader(): number | undefined {
    const leaders = this.servers.filter((server) => {
      const { leader } = this.replica(server).status();
      return leader?.replica === server + 1 && leader.phase === 'leading';
    });
    return leaders.sort((left, right) => this.#round(right) - this.#round(left))[0];
  }

  /** The round of the highest ballot that any server follows. Every election increases it. */
  get round(): number {
    return Math.max(...this.servers.map((server) => this.#round(server)));
  }

  /** Whether the machine may have caused an election. */
  get wasLate(): boolean {
    return this.servers.some((server) => {
      const { leader } = this.replica(server).status();
      return leader !== undefined && isLate(leader);
    });
  }

  /** Waits until one of these servers leads. */
  untilLedBy(...servers: readonly number[]): Promise<number> {
    const wanted = servers.length === 0 ? this.servers : servers;
    return until(`one of ${wanted.join(', ')} leads`, hangLimitMs, () => {
      const { leader } = this;
      return leader !== undefined && wanted.includes(leader) ? leader : undefined;
    });
  }

  /** Waits until all servers follow one leader and hold the same log. Returns the leader. */
  untilSynced(): Promise<number> {
    return until('all follow one leader', hangLimitMs, () => {
      const { leader } = this;
      const isSynced = this.servers.every((server) => {
        const { leader: followed } = this.replica(server).status();
        if (followed === undefined || leader === undefined || followed.replica !== leader + 1) return false;
        return followed.phase === (server === leader ? 'leading' : 'following');
      });
      return isSynced ? leader : undefined;
    });
  }

  protected override endFaults(): void {
    this.faults.heal();
    this.setUnreliable(false);
  }

  protected override replicaOptions(server: number, directory: string): Partial<StartReplicaOptions> {
    const ofPeers = this.faults.injectFaultAt(server);
    return {
      ...this.options.replicaOptions,
      ...(this.options.disk === true ? { dataDirectory: `${directory}/${server}` } : {}),
      engine: 'omnipaxos',
      injectFault: (path) => ofPeers(path) ?? this.#client(server).injectFault(path),
    };
  }

  #round(server: number): number {
    return this.replica(server).status().leader?.ballot?.round ?? 0;
  }

  #client(server: number): ClientFaults {
    const client = this.#clients[server];
    if (client === undefined) throw new RangeError(`unknown server ${server}`);
    return client;
  }
}
