import { KVService as keyValues, LeaseService as leases } from '../../../gen/etcdserverpb/rpc.js';
import { QuotaServiceService as quotas } from '../../../gen/synod/quota/v1/quota.js';
import type { Stub } from '../../api/table.js';
import { itemAt } from '../../check/linearizable/arrays.js';
import { transactionToWire } from '../../client/store/wire.js';
import { Cancellation } from '../../runtime/cancellation.js';
import { errorMessage } from '../../runtime/errors.js';
import type { Random } from '../../runtime/random.js';
import { isPrefixQuotaMessage } from '../../state/parts/quota-check.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { leasedPrefix, storePrefix } from '../monitors/store-changes.js';
import { movingPrefix, unitPrefix } from '../shards/monitor.js';
import { ApiTransport, type ClientEnds } from '../clusters/api-transport.js';
import type { SimulatedCluster } from '../clusters/cluster.js';

/** With shards, it moves with the keys of the plain clients. */
const ownPrefix = `${movingPrefix}kept/`;
/** These are counted without limits, so that their clients go on. */
const otherPrefixes = [storePrefix, leasedPrefix, unitPrefix];
const keyCount = 16;
const concurrentCalls = 3;
const timeoutMs = 700;

/** Sets and removes quotas amid the faults, and fills and empties a prefix of its own. monitors/prefix-quotas.ts checks the effects. */
export class QuotaClient {
  readonly #process: SimulatedProcess;
  readonly #random: Random;
  readonly #ends: readonly ClientEnds[];
  readonly #stopped = new Cancellation();

  constructor(
    private readonly simulation: Simulation,
    cluster: SimulatedCluster,
  ) {
    const name = 'quota-client';
    this.#process = simulation.newProcess(name);
    this.#random = simulation.randomFor(name);
    this.#ends = cluster.clientEnds(name, this.#process, 0);
  }

  start(): void {
    for (let loop = 0; loop < concurrentCalls; loop += 1) this.#process.after(0, () => void this.#run());
  }

  stop(): void {
    this.#stopped.abort();
  }

  async #run(): Promise<void> {
    while (!this.#stopped.aborted) {
      await this.#step().catch((error: unknown) => {
        if (isPrefixQuotaMessage(errorMessage(error)))
          this.simulation.counters.add('writes beyond the quota of a prefix');
      });
      await this.#process.clock.sleep(this.#random.between(0, 400));
    }
  }

  #step(): Promise<unknown> {
    const random = this.#random;
    const draw = random.below(20);
    const prefix = Buffer.from(ownPrefix);
    if (draw < 3)
      return this.#call(quotas.set, {
        prefix,
        limitKeys: 3 + random.below(keyCount / 2),
        limitBytes: 40 + random.below(260),
        headroomBytes: this.#pick([0, 10, 40]),
      });
    if (draw < 6) return this.#call(quotas.set, { prefix: Buffer.from(this.#pick(otherPrefixes)) });
    if (draw < 8)
      return this.#call(quotas.remove, { prefix: Buffer.from(this.#pick([ownPrefix, ...otherPrefixes])) });
    if (draw < 10)
      return this.#call(keyValues.txn, transactionToWire({ then: [{ delete: { prefix: ownPrefix } }] }));
    return draw < 17 ? this.#putSome(draw < 13) : this.#growOne();
  }

  /** Ends with the first refusal, which comes only after the headroom. */
  async #growOne(): Promise<void> {
    const key = `${ownPrefix}${this.#random.below(keyCount)}`;
    for (let bytes = 0; bytes < 160 && !this.#stopped.aborted; bytes += 20)
      await this.#call(keyValues.txn, transactionToWire({ then: [{ put: key, value: 'x'.repeat(bytes) }] }));
  }

  async #putSome(hasLease: boolean): Promise<void> {
    const random = this.#random;
    const lease = hasLease ? (await this.#call(leases.leaseGrant, { ID: 0n, TTL: 2n })).ID : 0n;
    const keys = new Set(
      Array.from({ length: 1 + random.below(8) }, () => `${ownPrefix}${random.below(keyCount)}`),
    );
    const then = [...keys].map((key) =>
      random.below(6) === 0 ? { delete: key } : { put: key, value: 'x'.repeat(random.below(30)) },
    );
    const transaction = transactionToWire({ then });
    for (const { request } of transaction.success)
      if (request?.$case === 'requestPut') request.value.lease = lease;
    await this.#call(keyValues.txn, transaction);
    // Most keys are overwritten or deleted before their lease expires.
    if (hasLease && random.below(2) === 0) await this.#call(leases.leaseRevoke, { ID: lease });
  }

  #call<Request, Response>(stub: Stub<Request, Response>, request: NoInfer<Request>): Promise<Response> {
    return new ApiTransport(this.#pick(this.#ends)).unary(stub)(request, { timeoutMs });
  }

  #pick<Item>(items: readonly Item[]): Item {
    return itemAt(items, this.#random.below(items.length));
  }
}
