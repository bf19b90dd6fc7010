import type { Client } from '@grpc/grpc-js';
import { HealthService } from '../../gen/grpc/health/v1/health.js';
import { CallError } from '../rpc/call-error.js';
import { unaryCall } from '../rpc/channel.js';

const service = 'synod.kv.v1.KVService';
const probeTimeoutMs = 1000;

/**
 * Chooses the channel for the watches at one endpoint. Frequent pings reveal a dead replica within a second, but etcd closes the
 * connection of a client that sends them on an idle stream. A health check, which needs no credentials, shows which server it is.
 */
export class WatchChannel {
  #quiet: Client | undefined;
  /** Only the result for Synod is kept, because a cluster of etcd may be replaced by one of Synod at the same address. */
  #isEtcd: Promise<boolean> | undefined;
  #isClosed = false;

  constructor(
    private readonly pinged: Client,
    private readonly openQuiet: () => Client,
  ) {}

  /** @throws CallError if the server does not respond */
  async get(): Promise<Client> {
    const isEtcd = await (this.#isEtcd ??= this.#probe());
    if (this.#isClosed)
      throw new CallError({ code: 'CANCELLED', reason: 'UNKNOWN', message: 'the connection is closed' });
    return isEtcd ? (this.#quiet ??= this.openQuiet()) : this.pinged;
  }

  close(): void {
    this.#isClosed = true;
    this.#quiet?.close();
  }

  async #probe(): Promise<boolean> {
    try {
      await unaryCall(this.pinged, HealthService.check)({ service }, { timeoutMs: probeTimeoutMs });
      return false;
    } catch (error) {
      this.#isEtcd = undefined;
      if (!(error instanceof CallError) || error.code === 'UNAVAILABLE' || error.code === 'DEADLINE_EXCEEDED')
        throw error;
      // After any other error, the watch itself shows whether the server serves it.
      return error.code === 'NOT_FOUND' || error.code === 'UNIMPLEMENTED';
    }
  }
}
