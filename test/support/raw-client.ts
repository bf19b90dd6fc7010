import type { Client } from '@grpc/grpc-js';
import { KVServiceService as definition } from '../../gen/synod/kv/v1/kv.js';
import { parseAddress } from '../../src/rpc/address.js';
import type { Call } from '../../src/rpc/call.js';
import { bearerToken } from '../../src/rpc/bearer-token.js';
import { openChannel, unaryCall } from '../../src/rpc/channel.js';
import { PipelineStream } from './pipeline-stream.js';
import { rawMethod } from './raw-method.js';
import { hangLimitMs } from './run-settings.js';

export const callOptions = { timeoutMs: hangLimitMs };

/** A client of one replica without the checks and retries of a clerk. */
export class RawClient {
  readonly get;
  readonly put;
  readonly append;
  readonly putHash;
  readonly openSession;
  readonly closeSession;
  readonly #channel: Client;

  constructor(endpoint: string, token?: string) {
    const address = parseAddress(endpoint);
    const channel = openChannel(address, token === undefined ? [] : [bearerToken(token, address, false)]);
    this.#channel = channel;
    this.get = unaryCall(channel, definition.get);
    this.put = unaryCall(channel, definition.put);
    this.append = unaryCall(channel, definition.append);
    this.putHash = unaryCall(channel, definition.putHash);
    this.openSession = unaryCall(channel, definition.openSession);
    this.closeSession = unaryCall(channel, definition.closeSession);
  }

  /** Returns a method of the key/value service that sends and receives bytes. */
  bytes(method: string): Call<Buffer, Buffer> {
    return unaryCall(this.#channel, rawMethod(`/synod.kv.v1.KVService/${method}`));
  }

  pipeline(): PipelineStream {
    return new PipelineStream(this.#channel);
  }

  close(): void {
    this.#channel.close();
  }
}
