import type { Request } from '../../state/operation.js';
import type { Call, CallOptions } from '../../rpc/call.js';
import { CallError } from '../../rpc/call-error.js';
import type { Clock } from '../../runtime/clock.js';
import type { ReplicaConnection } from './endpoint-selector.js';
import type { StoreConnection } from '../store/requests.js';

/** Sent without a cluster id, so that a replica refuses it and names its cluster. */
export const probe: Request = { kind: 'operation', operation: { kind: 'get', key: '' }, session: undefined };
/** Time between two probes of an endpoint that does not answer. */
const probeIntervalMs = 1000;

/** Lists the fields, because the options can be a large object, and each operation needs a copy. */
const forCluster = (clusterId: string, options: CallOptions): CallOptions => ({
  clusterId,
  timeoutMs: options.timeoutMs,
  longestTimeoutMs: options.longestTimeoutMs,
  transferLimitMs: options.transferLimitMs,
  signal: options.signal,
  onLeader: options.onLeader,
  onHeld: options.onHeld,
  session: options.session,
  isFailover: options.isFailover,
  mayHaveExecuted: options.mayHaveExecuted,
  ...(options.requestId !== undefined && { requestId: options.requestId }),
});

/**
 * Restricts a clerk to the cluster of the first replica that answers, because its endpoints may belong to two clusters by
 * mistake. An endpoint that changes from this cluster to another one shows that the cluster was replaced, for instance by a
 * restored backup. The clerk then uses the new cluster.
 */
export class ClusterBinding {
  /** The endpoints, restricted to one cluster. Each closes with its connection. */
  readonly endpoints: readonly ReplicaConnection[];
  readonly #connections: readonly ReplicaConnection[];
  readonly #closing = new AbortController();
  /** The id is empty before the first answer. `members` are the addresses of the endpoints that have answered for the cluster. */
  #cluster = { id: '', members: new Set<string>() };

  /** @param clusterId restricts the clerk to this cluster for good */
  constructor(
    connections: readonly ReplicaConnection[],
    private readonly clock: Clock,
    clusterId = '',
  ) {
    this.#cluster.id = clusterId;
    this.#connections = connections;
    this.endpoints = connections.map((connection) => this.admit(connection));
  }

  /** Whether a replica can be reached and is of this cluster. */
  async includes(connection: ReplicaConnection, timeoutMs: number): Promise<boolean> {
    return (await this.#clusterOf(connection, timeoutMs)) === this.#cluster.id;
  }

  /** Returns the connection for the cluster only. One to a further replica never shows that the cluster was replaced. */
  admit(connection: ReplicaConnection): ReplicaConnection {
    const { address, store, listMembers, locate } = connection;
    return {
      address,
      execute: this.#restrict(connection, connection.execute.bind(connection)),
      ...(store && { store: this.#restrictStore(connection, store) }),
      ...(listMembers && { listMembers: this.#restrict(connection, listMembers) }),
      ...(locate && { locate: this.#restrict(connection, locate) }),
      close: () => {
        if (this.#connections.includes(connection)) this.#closing.abort();
        connection.close();
      },
    };
  }

  /**
   * Ends the use of an endpoint as a sign that the cluster was replaced, because its replica has left: another cluster may be created
   * there while this one lives on.
   */
  release(address: string): void {
    this.#cluster.members.delete(address);
  }

  /** Returns the same call, for the cluster only. */
  #restrict<Sent, Received>(connection: ReplicaConnection, call: Call<Sent, Received>): Call<Sent, Received> {
    return (request, options) => this.#send(connection, call, request, options);
  }

  #send<Sent, Received>(
    connection: ReplicaConnection,
    call: Call<Sent, Received>,
    request: Sent,
    options: CallOptions,
  ): Promise<Received> {
    const cluster = this.#cluster;
    const { timeoutMs } = options;
    const restricted = forCluster(cluster.id, options);
    return call(request, restricted).catch((error: unknown) => {
      if (!(error instanceof CallError) || error.clusterId === undefined) throw error;
      if (error.clusterId === cluster.id) throw error;
      // A concurrent call may have chosen the cluster meanwhile.
      if (cluster === this.#cluster) {
        if (cluster.id !== '' && !cluster.members.has(connection.address)) throw error;
        this.#bind(error.clusterId, connection, timeoutMs);
      }
      return this.#send(connection, call, request, options);
    });
  }

  /** A watch does not follow the clerk to another cluster; `WatchedCluster` restricts it. */
  #restrictStore(connection: ReplicaConnection, store: StoreConnection): StoreConnection {
    const restrict = <Sent, Received>(call: Call<Sent, Received>) => this.#restrict(connection, call);
    return {
      describe: restrict(store.describe),
      query: restrict(store.query),
      transact: restrict(store.transact),
      grantLease: restrict(store.grantLease),
      revokeLease: restrict(store.revokeLease),
      renewLease: restrict(store.renewLease),
      findLease: restrict(store.findLease),
      listLeases: restrict(store.listLeases),
      watch: store.watch,
    };
  }

  /** Also asks the other endpoints for their cluster, so that each of them can later show that it was replaced. */
  #bind(id: string, first: ReplicaConnection, timeoutMs: number): void {
    this.#cluster = { id, members: new Set(this.#connections.includes(first) ? [first.address] : []) };
    for (const connection of this.#connections) {
      if (connection !== first) void this.#probe(connection, timeoutMs);
    }
  }

  /** Repeats the question until the endpoint answers or the clerk uses another cluster. */
  async #probe(connection: ReplicaConnection, timeoutMs: number): Promise<void> {
    const cluster = this.#cluster;
    const { signal } = this.#closing;
    while (cluster === this.#cluster && !signal.aborted) {
      const answer = await this.#clusterOf(connection, timeoutMs);
      if (answer === cluster.id) cluster.members.add(connection.address);
      if (answer !== undefined) return;
      await this.clock.sleep(probeIntervalMs, signal);
    }
  }

  /** Returns the cluster of a replica, whether it serves or not; empty if it accepts every request, undefined without an answer. */
  async #clusterOf(connection: ReplicaConnection, timeoutMs: number): Promise<string | undefined> {
    try {
      await connection.execute(probe, { timeoutMs, signal: this.#closing.signal, clusterId: '' });
      return '';
    } catch (error) {
      return error instanceof CallError ? error.clusterId : undefined;
    }
  }
}

/** Returns the connections for use by one clerk, restricted to one cluster. */
export const inOneCluster = (
  connections: readonly ReplicaConnection[],
  clock: Clock,
  clusterId?: string,
): readonly ReplicaConnection[] => new ClusterBinding(connections, clock, clusterId).endpoints;
