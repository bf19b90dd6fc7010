import {
  AuthService as auth,
  KVService as keyValues,
  LeaseService as leases,
} from '../../../gen/etcdserverpb/rpc.js';
import { ShardServiceService as shards } from '../../../gen/synod/shard/v1/shard.js';
import type { Stub } from '../../api/table.js';
import { itemAt } from '../../check/linearizable/arrays.js';
import { transactionToWire } from '../../client/store/wire.js';
import { toCallError } from '../../rpc/call-error.js';
import type { Random } from '../../runtime/random.js';
import { root } from '../../state/auth/auth.js';
import { ApiTransport, type ClientEnds } from '../clusters/api-transport.js';
import type { VotingCluster } from '../clusters/voting-cluster.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';

const prefix = 'moving/';
const units = ['a/', 'b/', 'c/'].map((name) => prefix + name);
const timeoutMs = 500;
const retryMs = 100;

/** Changes keys, leases and users during one history, and moves the keys between the groups. */
export class ArchiveClient {
  readonly #random: Random;
  readonly #ends: readonly ClientEnds[];
  readonly #leases: bigint[] = [];
  #count: number;
  /** Each one makes the client turn to the next replica. */
  #failures = 1;

  constructor(
    private readonly simulation: Simulation,
    private readonly process: SimulatedProcess,
    private readonly groups: readonly VotingCluster[],
    private readonly latestRevision: () => number,
    beforeRollback?: ArchiveClient,
  ) {
    this.#count = beforeRollback === undefined ? 0 : beforeRollback.#count;
    this.#random = simulation.randomFor(process.name);
    this.#ends = itemAt(groups, 0).clientEnds(process.name, process, 0);
  }

  get isSetUp(): boolean {
    return this.#count > 0;
  }

  /**
   * Ends with the process. Calls come in bursts, so that some backups are saved while the store is idle.
   * @param isUnobserved whether an archiver is absent. Changes are hardest to restore then, so the pauses are short
   */
  async run(pauseMs: number, isUnobserved: () => boolean): Promise<void> {
    if (!this.isSetUp) await this.#setUp();
    while (this.process.state !== 'ended') {
      await this.#act();
      const limitMs = isUnobserved() ? pauseMs : 16 * pauseMs;
      if (this.#random.below(4) === 0) await this.process.clock.sleep(this.#random.between(0, limitMs));
    }
  }

  async #setUp(): Promise<void> {
    for (const user of [root, 'application'])
      await this.#repeat(async () => {
        await this.#addUser(user);
        return this.#call(auth.userGrantRole, { user, role: root });
      });
    const peerAddresses = this.groups.slice(1).map(({ machines }) => itemAt(machines, 0).host);
    if (peerAddresses.length === 0) return;
    await this.#repeat(() => this.#call(shards.allow, { prefix: Buffer.from(prefix), depth: 1 }));
    await this.#repeat(() => this.#call(shards.join, { peerAddresses }));
    for (const [index, unit] of units.entries()) await this.#move(unit, 1 + (index % this.groups.length));
  }

  #act(): Promise<boolean> {
    const random = this.#random;
    const unit = this.#pick(units);
    const key = `${unit}${random.below(4)}`;
    this.#count += 1;
    const value = `${this.process.name} ${this.#count}`;
    const draw = random.below(100);
    if (draw < 12) return this.#changeUsers();
    if (draw < 30) return this.#changeLeases();
    if (draw < 31)
      return this.#call(keyValues.compact, { revision: BigInt(this.latestRevision()), physical: false });
    if (draw < 33 && this.groups.length > 1) return this.#move(unit, 1 + random.below(this.groups.length));
    if (draw < 40)
      return this.#call(keyValues.deleteRange, {
        key: Buffer.from(key),
        rangeEnd: Buffer.from(`${unit}9`),
        prevKv: false,
      });
    if (draw < 48)
      return this.#call(
        keyValues.txn,
        transactionToWire({
          then: [
            { put: key, value },
            { put: `${unit}8`, value },
          ],
        }),
      );
    return this.#call(keyValues.put, {
      key: Buffer.from(key),
      value: Buffer.from(value),
      lease: draw < 85 ? this.#pick([0n, ...this.#leases]) : 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    });
  }

  #changeUsers(): Promise<boolean> {
    const name = this.#pick(['ann', 'bob']);
    return this.#pick([
      () => this.#call(auth.authEnable, {}),
      () => this.#call(auth.authDisable, {}),
      () => this.#addUser(name),
      () => this.#call(auth.userDelete, { name }),
      () => this.#call(auth.roleAdd, { name: `role-${this.#count}` }),
      () => this.#call(auth.userGrantRole, { user: name, role: root }),
    ])();
  }

  #changeLeases(): Promise<boolean> {
    const [ended] = this.#leases.splice(this.#random.below(3), 1);
    if (ended !== undefined) return this.#call(leases.leaseRevoke, { ID: ended });
    const id = BigInt(this.#count);
    this.#leases.push(id);
    return this.#call(leases.leaseGrant, { ID: id, TTL: this.#random.below(4) === 0 ? 3n : 1000n + id });
  }

  #addUser(name: string): Promise<boolean> {
    return this.#call(auth.userAdd, {
      name,
      password: '',
      hashedPassword: '',
      options: { noPassword: true },
    });
  }

  #move(unit: string, group: number): Promise<boolean> {
    return this.#call(shards.move, { prefix: Buffer.from(unit), action: { $case: 'group', value: group } });
  }

  async #repeat(succeeds: () => Promise<boolean>): Promise<void> {
    while (!(await succeeds())) await this.process.clock.sleep(retryMs);
  }

  /** The model learns from the replicas what a call has done, so a failure only counts. */
  async #call<Request>(stub: Stub<Request, unknown>, request: Request): Promise<boolean> {
    const { counters } = this.simulation;
    const transport = new ApiTransport(itemAt(this.#ends, this.#failures % this.#ends.length));
    try {
      await transport.unary(stub)(request, { timeoutMs });
      counters.add('operations finished');
      return true;
    } catch (error) {
      const isUnknown = ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(toCallError(error).code);
      counters.add(isUnknown ? 'operations unknown' : 'operations finished');
      if (isUnknown) this.#failures += 1;
      return false;
    }
  }

  #pick<Item>(items: readonly Item[]): Item {
    return itemAt(items, this.#random.below(items.length));
  }
}
