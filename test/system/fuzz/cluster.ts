import type { Client } from '@grpc/grpc-js';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  InspectServiceService as inspect,
  type GetStatusResponse,
} from '../../../gen/synod/inspect/v1/inspect.js';
import { Clerk } from '../../../src/client/clerk.js';
import type { AnyEngineName } from '../../../src/replica/engine/engine.js';
import { parseAddress } from '../../../src/rpc/address.js';
import { peerAddressOf } from '../../../src/server/addresses.js';
import { openChannel, unaryCall } from '../../../src/rpc/channel.js';
import { devCluster, isRunning, type DevCluster } from '../processes/dev-cluster.js';
import { temporaryDirectory, type TemporaryDirectory } from '../processes/temporary-directory.js';
import { freePorts } from '../../support/free-ports.js';
import { hangLimitMs } from '../../support/run-settings.js';

export const knownKey = 'known to the fuzzer';

/** A replica at which clients and peers can send messages. */
export interface Target {
  readonly id: number;
  readonly pid: number;
  readonly clientChannel: Client;
  readonly peerChannel: Client;
}

const callLimits = { timeoutMs: hangLimitMs };

/** Three replica processes with data directories, started by `synod dev`. */
export class FuzzedCluster {
  readonly targets: readonly Target[];
  /** Undefined without a view service. */
  readonly viewServiceChannel: Client | undefined;
  readonly #clerks: readonly Clerk[];
  #writes = 0;

  private constructor(
    readonly engine: AnyEngineName,
    private readonly dev: DevCluster,
    private readonly directory: TemporaryDirectory,
  ) {
    this.targets = dev.replicas.map(({ id, pid, address }) => ({
      id,
      pid,
      clientChannel: openChannel(parseAddress(address)),
      peerChannel: openChannel(parseAddress(peerAddressOf(address))),
    }));
    // `dev` starts the view service on the port below the first replica.
    const viewService = `127.0.0.1:${(dev.ports[0] ?? 0) - 1}`;
    this.viewServiceChannel =
      engine === 'primary-backup' ? openChannel(parseAddress(viewService)) : undefined;
    this.#clerks = dev.addresses.map((address) => new Clerk({ endpoints: [address] }));
  }

  static async start(engine: AnyEngineName): Promise<FuzzedCluster> {
    const directory = await temporaryDirectory();
    // The view service uses the port below the first replica.
    const [, ...ports] = await freePorts(4);
    const data = engine === 'primary-backup' ? undefined : `${directory.path}/data`;
    const dev = await devCluster(ports, data, ['--engine', engine]);
    return new FuzzedCluster(engine, dev, directory);
  }

  /** Tries again for a while, because a busy machine loses connections. */
  async status({ clientChannel }: Target): Promise<GetStatusResponse> {
    const endMs = performance.now() + callLimits.timeoutMs;
    for (;;) {
      try {
        return await unaryCall(clientChannel, inspect.getStatus)({}, callLimits);
      } catch (error) {
        if (performance.now() > endMs) throw error;
        await sleep(50);
      }
    }
  }

  /** @throws Error unless all replicas run, serve, have the same state, and return the last value of the known key */
  async check(): Promise<void> {
    for (const { id, pid } of this.targets) {
      if (!isRunning(pid)) throw new Error(`replica ${id} has died:\n${this.dev.dev.stderr.slice(-4000)}`);
    }
    for (const [index, clerk] of this.#clerks.entries()) {
      const expected = this.#writes === 0 ? '' : String(this.#writes);
      const found = await clerk.get(knownKey, callLimits);
      if (found !== expected) throw new Error(`replica ${index + 1} returns "${found}", not "${expected}"`);
      this.#writes += 1;
      await clerk.put(knownKey, String(this.#writes), callLimits);
    }
    await this.#checkSameState();
  }

  async #checkSameState(): Promise<void> {
    const endMs = performance.now() + hangLimitMs;
    for (;;) {
      const statuses = await Promise.all(this.targets.map((target) => this.status(target)));
      // An idle server of primary/backup has no state.
      const holders = statuses.filter(({ view }) => view?.role !== 'idle');
      const states = new Set(holders.map(({ slots, digest }) => `slot ${slots?.applied} digest ${digest}`));
      if (states.size === 1) return;
      if (performance.now() > endMs) throw new Error(`the replicas differ: ${[...states].join('; ')}`);
      await sleep(50);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#clerks.map((clerk) => clerk.close()));
    for (const { clientChannel, peerChannel } of this.targets) {
      clientChannel.close();
      peerChannel.close();
    }
    this.viewServiceChannel?.close();
    this.dev.dev.pressCtrlC();
    await this.dev.dev.exited;
    await this.directory.remove();
  }
}
