import { KVService, LeaseService, PutRequest, RangeRequest } from '../../../gen/etcdserverpb/rpc.js';
import type { MethodTable } from '../../../src/api/table.js';
import type { EngineName } from '../../../src/replica/engine/engine.js';
import { SimulatedCluster } from '../../support/simulated-cluster.js';
import { contextOf, etcdApiOf, textOf } from './etcd-api.js';
import { evenDisks } from './writers.js';

const noBytes = Buffer.alloc(0);
const emptyPut = PutRequest.decode(noBytes);
const emptyRange = RangeRequest.decode(noBytes);
const retryMs = 100;

/** What a client has seen of its stream of renewals. */
export interface KeptLease {
  readonly renew: () => void;
  /** The TTL of each response, and the time that it took. */
  readonly responses: { readonly ttlSeconds: number; readonly waitMs: number }[];
  readonly errors: string[];
}

/** A cluster with links of limited bandwidth, whose clients call the etcd API of a replica directly. */
export class FloodedCluster extends SimulatedCluster {
  /** Successful requests of all floods. */
  completedRequests = 0;
  readonly #apis = new Map<number, MethodTable>();

  static async of(engine: EngineName, seed: number, linkBytesPerSecond: number): Promise<FloodedCluster> {
    const cluster = new FloodedCluster({
      engine,
      seed,
      logLimits: { slots: 100_000, bytes: 2 ** 30 },
      segmentBytes: 4 * 2 ** 20,
      checkpointIntervalSlots: 1024,
      ...evenDisks,
    });
    // These checks compare the values of the whole log after each event.
    cluster.checksInvariants = false;
    for (const from of cluster.ids) for (const to of cluster.ids) cluster.limit(from, to, linkBytesPerSecond);
    cluster.boot(...cluster.ids);
    await cluster.until(() => cluster.cluster.isUp && cluster.isRegistered);
    return cluster;
  }

  get followers(): number[] {
    return this.ids.filter((id) => id !== this.proposer);
  }

  limit(from: number, to: number, bytesPerSecond: number): void {
    this.simulation.network.limitBandwidth(this.machine(from).host, this.machine(to).host, bytesPerSecond);
  }

  api(replica: number): MethodTable {
    const api = this.#apis.get(replica) ?? etcdApiOf(this, replica);
    this.#apis.set(replica, api);
    return api;
  }

  put(replica: number, key: string, value: Buffer, connection: object = {}): Promise<unknown> {
    const request = { ...emptyPut, key: Buffer.from(key), value };
    return this.api(replica).call(KVService.put, request, { ...contextOf(), connection });
  }

  async grant(ID: bigint, ttlSeconds: number): Promise<void> {
    const request = { ID, TTL: BigInt(ttlSeconds) };
    await this.run(this.api(this.proposer).call(LeaseService.leaseGrant, request, contextOf()));
  }

  hasLease(replica: number, id: bigint): boolean {
    return this.replica(replica).leaseRemainingMs(String(id)) !== undefined;
  }

  keepAlive(replica: number, ID: bigint, connection: object = {}): KeptLease {
    const sentMs: number[] = [];
    const responses: KeptLease['responses'] = [];
    const errors: string[] = [];
    const context = { ...contextOf(), connection };
    const end = (error?: unknown): void => {
      errors.push(textOf(error));
      context.signal.abort();
    };
    const stream = this.api(replica).open(
      LeaseService.leaseKeepAlive,
      ({ TTL }) =>
        responses.push({ ttlSeconds: Number(TTL), waitMs: this.clock.now() - (sentMs.shift() ?? 0) }),
      { ...context, end },
    );
    const renew = (): void => {
      sentMs.push(this.clock.now());
      stream.onMessage({ ID });
    };
    return { renew, responses, errors };
  }

  every(intervalMs: number, run: () => void): void {
    run();
    this.clock.timer(intervalMs, () => this.every(intervalMs, run));
  }

  floodWithPuts(replica: number, connection: object, count: number, valueBytes: number): void {
    const value = Buffer.alloc(valueBytes, 'v');
    this.#flood(count, (index) => this.put(replica, `/flood/${index % 16}`, value, connection));
  }

  floodWithLists(replica: number, connection: object, count: number): void {
    const request = { ...emptyRange, key: Buffer.from('/'), rangeEnd: Buffer.from('0'), keysOnly: true };
    this.#flood(count, () =>
      this.api(replica).call(KVService.range, request, { ...contextOf(), connection }),
    );
  }

  floodWithRenewals(replica: number, connection: object, count: number): void {
    const origin = { ...contextOf(), client: connection };
    const { frontend } = this.replica(replica);
    this.#flood(count, (index) =>
      frontend.propose({ kind: 'renew-lease', id: String(1000 + index), fence: 0 }, origin),
    );
  }

  /** Keeps `count` requests open for as long as the simulation runs. */
  #flood(count: number, request: (index: number) => Promise<unknown>): void {
    const send = (index: number): void => {
      request(index).then(
        () => {
          this.completedRequests += 1;
          send(index);
        },
        () => this.clock.timer(retryMs, () => send(index)),
      );
    };
    for (let index = 0; index < count; index += 1) send(index);
  }
}
