import {
  AuthService as auth,
  KVService as keyValues,
  LeaseService as leases,
} from '../../../gen/etcdserverpb/rpc.js';
import { itemAt } from '../../check/linearizable/arrays.js';
import { transactionToWire } from '../../client/store/wire.js';
import { toCallError } from '../../rpc/call-error.js';
import { Cancellation } from '../../runtime/cancellation.js';
import type { Random } from '../../runtime/random.js';
import { root } from '../../state/auth/auth.js';
import { ApiTransport, type ClientEnds } from '../clusters/api-transport.js';
import type { SimulatedCluster } from '../clusters/cluster.js';
import type { SimulatedProcess } from '../core/process.js';
import type { Simulation } from '../core/simulation.js';
import { rootLease, secretKey, secretValue } from './requests.js';
import { Stranger } from './stranger.js';

const pauseMs = [50, 600] as const;
const timeoutMs = 1000;

/** An earlier attempt can have succeeded. */
function ignoreIfExists(error: unknown): void {
  if (!toCallError(error).message.includes('already exists')) throw error;
}

/** The administrator of a cluster without an access file. It enables Auth amid the faults, and then writes secrets for `Stranger` to find. */
export class Root {
  readonly #process: SimulatedProcess;
  readonly #random: Random;
  readonly #stranger: Stranger;
  /** Of the group that holds the users, and of all groups. */
  readonly #home: readonly ClientEnds[];
  readonly #all: readonly ClientEnds[];
  readonly #stopped = new Cancellation();

  /** @param phaseMs Auth is enabled in the first half of this time, unless faults prevent it */
  constructor(
    simulation: Simulation,
    cluster: SimulatedCluster,
    private readonly phaseMs: number,
  ) {
    this.#process = simulation.newProcess(root);
    this.#random = simulation.randomFor(root);
    this.#home = cluster.clientEnds(root, this.#process, 0);
    this.#all = cluster.allEnds?.(root, this.#process, 0) ?? this.#home;
    this.#stranger = new Stranger(simulation, this.#all);
  }

  start(): void {
    this.#stranger.start();
    this.#process.after(this.#random.between(0, this.phaseMs / 2), () => void this.#run());
  }

  stop(): void {
    this.#stopped.abort();
    this.#stranger.stop();
  }

  async #run(): Promise<void> {
    while (!this.#stopped.aborted) {
      const ends = itemAt(this.#home, this.#random.below(this.#home.length));
      if (ends.callee() !== undefined) await this.#step(ends).catch(() => undefined);
      await this.#process.clock.sleep(this.#random.between(...pauseMs));
    }
  }

  async #step(ends: ClientEnds): Promise<void> {
    const transport = new ApiTransport(ends);
    const { clusterId } = ends.api().replica.identity;
    // A restore can replace the cluster by one without Auth.
    const options = { timeoutMs, clusterId };
    if (this.#stranger.isProtected(clusterId)) {
      const put = transactionToWire({ then: [{ put: secretKey, value: secretValue }] });
      if (this.#areAllProtected) await transport.unary(keyValues.txn)(put, options);
      return;
    }
    await transport.unary(leases.leaseGrant)({ ID: rootLease, TTL: 3600n }, options).catch(ignoreIfExists);
    for (const name of [root, 'application']) {
      const user = { name, password: '', hashedPassword: '', options: { noPassword: true } };
      await transport.unary(auth.userAdd)(user, options).catch(ignoreIfExists);
      await transport.unary(auth.userGrantRole)({ user: name, role: root }, options);
    }
    await transport.unary(auth.authEnable)({}, options);
  }

  get #areAllProtected(): boolean {
    const groups = this.#home.find(({ callee }) => callee())?.api().replica.voting?.group.sharding
      ?.map?.groups;
    return (groups ?? []).every(({ clusterId }) => this.#stranger.isProtected(clusterId));
  }
}
