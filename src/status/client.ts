import { InspectServiceService as definition } from '../../gen/synod/inspect/v1/inspect.js';
import { parseAddress } from '../rpc/address.js';
import type { CallOptions } from '../rpc/call.js';
import { openSingleUseChannel, unaryCall } from '../rpc/channel.js';
import { openClientChannel, type ClientCredentials } from '../rpc/client-channel.js';
import { errorMessage } from '../runtime/errors.js';
import { describeCallError } from '../rpc/describe-error.js';
import { reachableStatus, type EndpointStatus } from './report.js';

/** Queries the status of one endpoint. */
export class StatusClient {
  readonly #channel;
  readonly #getStatus;

  constructor(
    readonly endpoint: string,
    credentials: ClientCredentials = {},
  ) {
    this.#channel = openClientChannel(parseAddress(endpoint), credentials, [], openSingleUseChannel);
    this.#getStatus = unaryCall(this.#channel, definition.getStatus);
  }

  /** Never rejects; an error is returned as `reachable: false`. */
  async getStatus(options: CallOptions): Promise<EndpointStatus> {
    const { endpoint } = this;
    try {
      return reachableStatus(endpoint, await this.#getStatus({}, options));
    } catch (error) {
      const problem = describeCallError(errorMessage(error));
      return { endpoint, reachable: false, problem };
    }
  }

  close(): void {
    this.#channel.close();
  }
}
