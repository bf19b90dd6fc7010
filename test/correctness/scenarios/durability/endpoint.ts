import type { Client } from '@grpc/grpc-js';
import {
  HealthCheckResponse_ServingStatus as ServingStatus,
  HealthService as healthService,
} from '../../../../gen/grpc/health/v1/health.js';
import {
  InspectServiceService as inspectService,
  type GetStatusResponse,
} from '../../../../gen/synod/inspect/v1/inspect.js';
import { parseAddress } from '../../../../src/rpc/address.js';
import { openChannel, unaryCall } from '../../../../src/rpc/channel.js';

const callLimit = { timeoutMs: 1000 };

/** Client for the status and health of a replica. */
export class Endpoint {
  readonly #channel: Client;

  constructor(readonly address: string) {
    this.#channel = openChannel(parseAddress(address));
  }

  /** Undefined if the replica does not reply. */
  async status(): Promise<GetStatusResponse | undefined> {
    return unaryCall(this.#channel, inspectService.getStatus)({}, callLimit).catch(() => undefined);
  }

  async isServing(): Promise<boolean> {
    const check = unaryCall(this.#channel, healthService.check);
    const reply = await check({ service: '' }, callLimit).catch(() => undefined);
    return reply?.status === ServingStatus.SERVING;
  }

  close(): void {
    this.#channel.close();
  }
}
