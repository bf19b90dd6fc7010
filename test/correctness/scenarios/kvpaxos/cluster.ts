export { expectSameValue, expectValue } from '../key-value-cluster.js';
import type { StartReplicaOptions } from '../../../../src/index.js';
import { FaultModel } from '../fault-model.js';
import {
  KeyValueCluster,
  noAttemptTimeoutMs,
  startCluster,
  withCluster,
  type KeyValueClusterOptions,
} from '../key-value-cluster.js';
import { diskOptions, drawDisk, drawReads } from '../variant.js';

export interface KvpaxosClusterOptions extends KeyValueClusterOptions {
  /** Attempt timeout of the clerks. Default: no limit within a scenario. */
  readonly attemptTimeoutMs?: number;
  /** Options of every replica. */
  readonly replicaOptions?: Pick<
    StartReplicaOptions,
    'sessionParameters' | 'helloIntervalMs' | 'roundTimeoutMs' | 'historyLimitBytes'
  >;
}

/** Replicas with the engine `paxos`. Calls of peers and of clients are lost alike; partitions affect servers only. */
export class KvpaxosCluster extends KeyValueCluster {
  readonly faults: FaultModel;
  readonly #hasDisks: boolean;
  readonly #readOptions: Pick<StartReplicaOptions, 'reads'>;

  private constructor(
    directory: string,
    private readonly options: KvpaxosClusterOptions,
  ) {
    super(directory, options.serverCount, options.attemptTimeoutMs ?? noAttemptTimeoutMs);
    this.#hasDisks = drawDisk(options.random);
    this.#readOptions = drawReads(options.random);
    this.faults = new FaultModel(options.serverCount, options.random);
  }

  static start(options: KvpaxosClusterOptions): Promise<KvpaxosCluster> {
    return startCluster((directory) => new KvpaxosCluster(directory, options));
  }

  /** Runs `body` on a new cluster and closes the cluster afterwards. */
  static with(
    options: KvpaxosClusterOptions,
    body: (cluster: KvpaxosCluster) => Promise<void>,
  ): Promise<void> {
    return withCluster(KvpaxosCluster.start(options), body);
  }

  override get rpcCount(): number {
    return this.faults.rpcCount;
  }

  protected override endFaults(): void {
    this.faults.heal();
    this.faults.setAllUnreliable(false);
  }

  protected override replicaOptions(server: number, directory: string): Partial<StartReplicaOptions> {
    return {
      engine: 'paxos',
      ...diskOptions(directory, server, this.#hasDisks),
      ...this.#readOptions,
      ...this.options.replicaOptions,
      injectFault: this.faults.injectFaultAt(server),
    };
  }
}
