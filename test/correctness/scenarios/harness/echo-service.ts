import type { Client, MethodDefinition, status } from '@grpc/grpc-js';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { GetRequest } from '../../../../gen/synod/kv/v1/kv.js';
import { DecideRequest, PaxosPeerServiceService } from '../../../../gen/synod/paxos/v1/paxos.js';
import { Header } from '../../../../gen/synod/peer/v1/header.js';
import type { InjectFault } from '../../../../src/grpc-server/call.js';
import { byteCallWithDeadline } from '../../../../src/rpc/byte-stream.js';
import type { Call } from '../../../../src/rpc/call.js';
import { openChannel, unaryCall } from '../../../../src/rpc/channel.js';
import { serveUnary } from '../../../../src/rpc/handlers.js';
import { Server } from '../../../../src/rpc/server.js';
import { serveStream } from '../../../support/serve-stream.js';
import { socketDirectory } from '../../../support/socket-directory.js';

const toBytes = (text: string): Buffer => Buffer.from(GetRequest.encode({ key: text }).finish());
const toText = (bytes: Buffer): string => GetRequest.decode(bytes).key;

const methodDefinition = (path: string, isStream: boolean): MethodDefinition<string, string> => ({
  path,
  requestStream: isStream,
  responseStream: isStream,
  requestSerialize: toBytes,
  requestDeserialize: toText,
  responseSerialize: toBytes,
  responseDeserialize: toText,
});

const echo = methodDefinition('/test.Echo/Echo', false);
const pipe = methodDefinition('/test.Echo/Pipe', true);
const healthLike = methodDefinition('/grpc.health.v1.Health/Check', false);
/** The text travels as the value of a decision, whose request has the header of a peer. */
const peerEcho = {
  ...echo,
  path: PaxosPeerServiceService.decide.path,
  requestDeserialize: (bytes: Buffer) => DecideRequest.decode(bytes).value.toString(),
};

/** A server that answers texts with themselves and remembers them, for tests of the fault model itself. */
export class EchoService {
  /** What the handlers have executed, in order. */
  readonly executed: string[] = [];
  /** Holds every unary answer back until it resolves. */
  gate: Promise<void> = Promise.resolve();
  readonly #server;
  readonly #channels: Client[] = [];

  private constructor(
    private readonly directory: string,
    injectFault: InjectFault | undefined,
  ) {
    this.#server = new Server(injectFault);
    const answer = async (text: string) => {
      this.executed.push(text);
      await this.gate;
      return text;
    };
    serveUnary(this.#server, echo, answer);
    serveUnary(this.#server, peerEcho, answer);
    serveUnary(this.#server, healthLike, answer);
    serveStream(this.#server, pipe, (send) => ({
      onMessage: (text) => {
        this.executed.push(text);
        send(text);
      },
      onHalfClose: () => Promise.resolve(),
    }));
  }

  static async start(injectFault?: InjectFault): Promise<EchoService> {
    const service = new EchoService(await socketDirectory('synod-echo-'), injectFault);
    await service.#server.listen({ kind: 'unix', path: service.#socket });
    return service;
  }

  connect(): {
    readonly echo: Call<string, string>;
    readonly health: Call<string, string>;
  } {
    const channel = this.#open();
    return { echo: unaryCall(channel, echo), health: unaryCall(channel, healthLike) };
  }

  /** Connects as the server `source` does, with the transport of peers. */
  connectPeer(source: number): Call<string, string> {
    const call = byteCallWithDeadline(this.#open(), peerEcho.path);
    const header = { ...Header.decode(new Uint8Array()), from: source + 1 };
    return async (text, options) => {
      const request = DecideRequest.encode({ header, slot: 0, value: Buffer.from(text), skipped: [] });
      return toText(await call(Buffer.from(request.finish()), options));
    };
  }

  /** Sends one text over a stream; resolves with what came back before the stream ended, and its code. */
  sendOverStream(text: string): Promise<{ readonly received: readonly string[]; readonly code: status }> {
    const stream = this.#open().makeBidiStreamRequest(
      pipe.path,
      pipe.requestSerialize,
      pipe.responseDeserialize,
    );
    const received: string[] = [];
    return new Promise((resolve) => {
      stream.on('data', (answer: string) => received.push(answer));
      stream.on('error', () => undefined);
      stream.on('status', ({ code }) => resolve({ received, code }));
      stream.write(text);
      stream.end();
    });
  }

  async close(): Promise<void> {
    for (const channel of this.#channels) channel.close();
    await this.#server.close(0);
    await rm(this.directory, { recursive: true, force: true });
  }

  get #socket(): string {
    return join(this.directory, 'echo.sock');
  }

  #open(): Client {
    const channel = openChannel({ kind: 'unix', path: this.#socket });
    this.#channels.push(channel);
    return channel;
  }
}
