import type { Client, ClientDuplexStream, StatusObject } from '@grpc/grpc-js';
import { expect } from 'chai';
import { once } from 'node:events';
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2';
import { connect, createServer, type AddressInfo, type Server as TcpServer, type Socket } from 'node:net';
import { OmniPaxosPeerServiceService as definition } from '../../gen/synod/omnipaxos/v1/omnipaxos.js';
import type { Message } from '../../src/engines/omnipaxos/messages.js';
import { omnipaxosLink, serveOmnipaxosPeer, type Exchange } from '../../src/engines/omnipaxos/service.js';
import type { InjectFault } from '../../src/grpc-server/call.js';
import { replicaId } from '../../src/replicated-log/ids.js';
import type { PeerRegistry } from '../../src/replicated-log/peer-registry.js';
import type { Duplex, DuplexEvents } from '../../src/rpc/call.js';
import { CallError } from '../../src/rpc/call-error.js';
import { openChannel } from '../../src/rpc/channel.js';
import { Server } from '../../src/rpc/server.js';
import { ballotOf } from './paxos-values.js';
import { rawMethod } from './raw-method.js';
import { registryOf } from './registries.js';
import { hangLimitMs } from './run-settings.js';
import { until } from './until.js';

/** Waits for a condition. */
export const untilTrue = async (what: string, condition: () => boolean): Promise<void> => {
  await until(what, hangLimitMs, () => condition() || undefined);
};
export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

const ballot = ballotOf(1, 1);

/** A message with a number that identifies it. */
export const numbered = (number: number): Message => ({ kind: 'confirm', ballot, number });

/** A message of slightly more than `bytes` bytes. */
export const filled = (bytes: number): Message => ({
  kind: 'accept-decide',
  ballot,
  sync: 1,
  counter: 1,
  first: 0,
  values: [Buffer.alloc(bytes, 7)],
  decidedEnd: 0,
});

/** One end of a stream. Records all messages and ends. */
export class End implements DuplexEvents<Exchange> {
  readonly frames: Exchange[] = [];
  readonly ends: (Error | undefined)[] = [];
  stream!: Duplex<Exchange>;
  /** Called with every frame, after it was recorded. */
  onFrame: (frame: Exchange) => void = () => undefined;
  #isSending = false;

  constructor(
    private readonly registry: PeerRegistry,
    private readonly peer: number,
  ) {}

  readonly onMessage = (frame: Exchange): void => {
    expect(this.#isSending, 'received within a send').to.equal(false);
    this.frames.push(frame);
    this.onFrame(frame);
  };

  readonly onEnd = (error: Error | undefined): void => {
    expect(this.#isSending, 'ended within a send').to.equal(false);
    this.ends.push(error);
  };

  send(...messages: Message[]): void {
    this.#isSending = true;
    this.stream.send(this.registry.envelope(replicaId(this.peer), messages));
    this.#isSending = false;
  }

  get numbers(): number[] {
    return this.frames.flatMap(({ body }) =>
      body.map((message) => (message.kind === 'confirm' ? message.number : -1)),
    );
  }

  /** Code and reason of the only recorded end. */
  get end(): { readonly code: string; readonly reason: string; readonly message: string } {
    expect(this.ends).to.have.length(1);
    const [error] = this.ends;
    if (!(error instanceof CallError)) throw new Error(`expected a CallError, got ${String(error)}`);
    return { code: error.code, reason: error.reason, message: error.message };
  }
}

/** TCP proxy between a client and a server that can break connections or drop all bytes. */
export class Wire {
  readonly #sockets: Socket[] = [];
  #isDropping = false;

  private constructor(private readonly server: TcpServer) {}

  static async to(port: number): Promise<Wire> {
    const wire: Wire = new Wire(
      createServer((near) => {
        const far = connect(port, '127.0.0.1');
        for (const [from, to] of [
          [near, far],
          [far, near],
        ] as const) {
          wire.#sockets.push(from);
          from.on('data', (bytes) => wire.#isDropping || to.write(bytes));
          from.on('error', () => undefined);
          from.on('close', () => wire.#isDropping || to.destroy());
        }
      }),
    );
    await new Promise<void>((resolve) => wire.server.listen(0, '127.0.0.1', resolve));
    return wire;
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  dropAll(): void {
    this.#isDropping = true;
  }

  /** Delivers on new connections. */
  deliverAgain(): void {
    this.#isDropping = false;
  }

  break(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  close(): void {
    this.break();
    this.server.close();
  }
}

export type RawStream = ClientDuplexStream<Buffer, Buffer>;

export const statusOf = (stream: RawStream): Promise<StatusObject> =>
  new Promise((resolve) => stream.on('status', resolve));

/** Streams from replica 1, the client, to replica 2, the server. */
export class PeerStreams {
  readonly serving: PeerRegistry = registryOf(2, 3);
  readonly dialing: PeerRegistry = registryOf(1, 3);
  /** Server ends of the streams, in the order of their arrival. */
  readonly accepted: End[] = [];
  /** Called for each stream that arrives at the server. */
  onAccept: (end: End) => void = () => undefined;
  readonly server: Server;
  /** Set once the server listens. */
  port = 0;
  readonly #closing: (() => void)[] = [];

  private constructor(injectFault: InjectFault | undefined) {
    this.server = new Server(injectFault);
    serveOmnipaxosPeer(this.server, this.serving, (stream) => {
      const end = new End(this.serving, 1);
      end.stream = stream;
      this.accepted.push(end);
      this.onAccept(end);
      return end;
    });
  }

  static async open(injectFault?: InjectFault): Promise<PeerStreams> {
    const streams = new PeerStreams(injectFault);
    const address = await streams.server.listen({ kind: 'tcp', host: '127.0.0.1', port: 0 });
    if (address.kind === 'tcp') streams.port = address.port;
    return streams;
  }

  close(): void {
    for (const close of this.#closing) close();
    void this.server.close(0);
  }

  /** Closes a resource at the end of the test. */
  keep<Kept extends { close(): void }>(kept: Kept): Kept {
    this.#closing.push(() => kept.close());
    return kept;
  }

  channelTo(port: number): Client {
    return this.keep(openChannel({ kind: 'tcp', host: '127.0.0.1', port }));
  }

  dial(channel = this.channelTo(this.port)): End {
    const end = new End(this.dialing, 2);
    end.stream = omnipaxosLink(this.dialing, replicaId(2), channel).exchange(end);
    this.#closing.push(() => end.stream.end());
    return end;
  }

  /** Opens a stream and exchanges one message in each direction. */
  async connected(channel = this.channelTo(this.port)): Promise<{ readonly near: End; readonly far: End }> {
    const before = this.accepted.length;
    const near = this.dial(channel);
    near.send(numbered(0));
    await untilTrue('the stream is accepted', () => this.accepted[before]?.frames.length === 1);
    const far = this.accepted[before]!;
    far.send(numbered(0));
    await untilTrue('the stream answers', () => near.frames.length === 1);
    return { near, far };
  }

  /** Opens a stream that sends and receives bytes. */
  dialRaw(): RawStream {
    const { path, requestSerialize, responseDeserialize } = rawMethod(definition.exchange.path);
    const stream = this.channelTo(this.port).makeBidiStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
    );
    stream.on('error', () => undefined);
    return stream;
  }

  /** Opens a stream to a server that sends and receives the bytes of HTTP/2 streams, and reads only if `handle` does. */
  async dialRawServer(handle: (stream: ServerHttp2Stream) => void): Promise<End> {
    const server = createHttp2Server();
    server.on('stream', (stream: ServerHttp2Stream) => {
      stream.on('error', () => undefined);
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' });
      handle(stream);
    });
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    this.#closing.push(() => server.close());
    return this.dial(this.channelTo((server.address() as AddressInfo).port));
  }
}

/** A message with the prefix that gRPC gives it in a stream. */
export function prefixed(message: Buffer): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}
