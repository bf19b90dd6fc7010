import { status, type MethodDefinition } from '@grpc/grpc-js';
import { KVService } from '../../../gen/etcdserverpb/rpc.js';
import type { Random } from '../../../src/runtime/random.js';
import { range } from '../../api/etcd/etcd-client.js';
import type { Cluster } from './cluster.js';
import type { Connection } from './connection.js';
import { dataPrefix, type Data } from './data.js';
import { endOf, pick, times } from './draws.js';
import type { Replica } from './replica.js';
import type { Verdict } from './verdict.js';

const retryLimit = 4;
const retryStepMs = 1000;

/** What all features of a seed share. */
export interface Stage {
  readonly cluster: Cluster;
  readonly verdict: Verdict;
  readonly data: Data;
  /** The least time for which the features run. */
  readonly durationMs: number;
  /** The share of the full sizes and counts. */
  readonly scale: number;
  /** The leases of the data are renewed while this is set. */
  areLeasesRenewed: boolean;
  /** Set when the changes of the data have ended. */
  isChanged: boolean;
  /** The load lasts until these have ended, however slow the machine is. */
  readonly awaited: Promise<void>[];
  /** Set when the time is up and the data has been changed. */
  isOver: boolean;
}

export type Feature = (load: Load) => Promise<void>;

/** The view of one feature. It has its own random numbers, so that the timing of the others does not change its choices. */
export class Load {
  readonly cluster: Cluster;
  readonly verdict: Verdict;
  readonly data: Data;
  #turn = 0;

  constructor(
    readonly stage: Stage,
    readonly random: Random,
  ) {
    this.cluster = stage.cluster;
    this.verdict = stage.verdict;
    this.data = stage.data;
  }

  scaled(count: number): number {
    return Math.ceil(count * this.stage.scale);
  }

  anyReplica(): Replica {
    return pick(this.random, this.cluster.replicas);
  }

  /** Takes the replicas in turn, because the number of retries must not change the random choices. */
  nextConnection(): Connection {
    this.verdict.signal.throwIfAborted();
    const { replicas } = this.cluster;
    this.#turn += 1;
    return (replicas[this.#turn % replicas.length] ?? this.anyReplica()).connection;
  }

  /** Resolves with whether the request has succeeded. It tries a few replicas, so that a kill does not spare the cluster the load. */
  async send<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: NoInfer<Request>,
    connection = this.nextConnection(),
  ): Promise<boolean> {
    let code = await connection.send(method, request).drain();
    for (let retry = 0; retry < retryLimit && code === status.UNAVAILABLE; retry += 1) {
      await this.verdict.sleep(retry * retryStepMs);
      code = await this.nextConnection().send(method, request).drain();
    }
    return code === status.OK;
  }

  /** Retries until the request succeeds. */
  insist<Request, Response>(
    method: MethodDefinition<Request, Response>,
    request: NoInfer<Request>,
  ): Promise<Response> {
    return this.verdict.until(`${method.path} succeeds`, () => this.nextConnection().call(method, request));
  }

  /** A revision that includes all acknowledged writes of the data, in any group. */
  async revision(): Promise<bigint> {
    const { header } = await this.insist(
      KVService.range,
      range(dataPrefix, endOf(dataPrefix), { countOnly: true }),
    );
    return header?.revision ?? 0n;
  }

  /** Waits for a random share of the duration. */
  pause(lowShare: number, highShare: number): Promise<void> {
    return this.verdict.sleep(this.stage.durationMs * this.random.between(lowShare, highShare));
  }

  async untilOver(): Promise<void> {
    while (!this.stage.isOver) await this.verdict.sleep(100);
  }

  /** Runs at least one round. */
  async repeat(round: () => Promise<unknown>): Promise<void> {
    do {
      await round();
      await this.pause(0.01, 0.05);
    } while (!this.stage.isOver);
  }

  /** Repeats until one whole round has followed the changes of the data. The other features go on for as long. */
  repeatBeyondChanges(round: () => Promise<unknown>): Promise<void> {
    const run = async () => {
      while (!this.stage.isChanged) await round();
      await round();
    };
    const rounds = run();
    this.stage.awaited.push(rounds);
    return rounds;
  }

  /** Works on the items with a number of concurrent clients. */
  async each<Item>(
    items: readonly Item[],
    clients: number,
    work: (item: Item) => Promise<unknown>,
  ): Promise<void> {
    const remaining = items.values();
    await Promise.all(
      times(clients, async () => {
        for (const item of remaining) {
          this.verdict.signal.throwIfAborted();
          await work(item);
        }
      }),
    );
  }
}
