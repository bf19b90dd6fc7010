import { duplexPair, type Duplex } from 'node:stream';
import { FrameReader } from '../../src/grpc-server/frame-reader.js';
import {
  errorCode,
  frameFlag,
  frameType,
  writeFrameHeader,
  writeUint32,
} from '../../src/grpc-server/frames.js';
import { encodeFields, HeaderDecoder } from '../../src/grpc-server/hpack.js';
import { GrpcServer, type GrpcServerOptions } from '../../src/grpc-server/server.js';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

export function frame(
  type: number,
  flags: number,
  streamId: number,
  payload: Uint8Array = Buffer.alloc(0),
): Buffer {
  const bytes = Buffer.alloc(9 + payload.length);
  bytes.set(payload, writeFrameHeader(bytes, 0, payload.length, type, flags, streamId));
  return bytes;
}

export function uint32(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [index, value] of values.entries()) writeUint32(bytes, 4 * index, value);
  return bytes;
}

export function settings(id: number, value: number): Buffer {
  return frame(frameType.settings, 0, 0, Buffer.concat([Buffer.from([0, id]), uint32(value)]));
}

export function grpcMessage(bytes: Uint8Array, flag = 0): Buffer {
  return Buffer.concat([Buffer.from([flag]), uint32(bytes.length), bytes]);
}

export const requestFields = (path: string, ...more: readonly (readonly [string, string])[]) =>
  [
    [':method', 'POST'],
    [':scheme', 'http'],
    [':path', path],
    ['content-type', 'application/grpc'],
    ...more,
  ].map(([name = '', value = '']) => ({ name, value }));

export const requestHeaders = (
  streamId: number,
  path: string,
  ...more: readonly (readonly [string, string])[]
): Buffer =>
  frame(frameType.headers, frameFlag.endHeaders, streamId, encodeFields(requestFields(path, ...more)));

/** DATA in frames of the largest size. */
export function dataFrames(streamId: number, bytes: Buffer, endsStream = true): Buffer {
  const frames: Buffer[] = [];
  for (let start = 0; start === 0 || start < bytes.length; start += 16_384) {
    const flags = endsStream && start + 16_384 >= bytes.length ? frameFlag.endStream : 0;
    frames.push(frame(frameType.data, flags, streamId, bytes.subarray(start, start + 16_384)));
  }
  return Buffer.concat(frames);
}

/** All frames of a unary call. */
export const unaryRequest = (
  streamId: number,
  path: string,
  message: Uint8Array = Buffer.from('hello'),
): Buffer => Buffer.concat([requestHeaders(streamId, path), dataFrames(streamId, grpcMessage(message))]);

/** A client that sends any bytes, on a connection in memory. */
export class FrameClient {
  readonly frames: Frame[] = [];
  isClosed = false;
  readonly socket: Duplex;
  private readonly decoder = new HeaderDecoder();

  constructor(server: GrpcServer, start: readonly Buffer[] = [preface, frame(frameType.settings, 0, 0)]) {
    const [near, far] = duplexPair();
    this.socket = near;
    const reader = new FrameReader((type, flags, streamId, payload, from, to) =>
      this.frames.push({ type, flags, streamId, payload: Buffer.from(payload.subarray(from, to)) }),
    );
    reader.push(preface);
    near.on('data', (chunk: Buffer) => reader.push(chunk));
    near.on('error', () => undefined);
    near.on('end', () => {
      this.isClosed = true;
      near.end();
    });
    far.on('close', () => (this.isClosed = true));
    server.accept(far);
    this.send(...start);
  }

  send(...bytes: readonly Buffer[]): void {
    if (!this.isClosed) this.socket.write(Buffer.concat(bytes));
  }

  /** The first frame of a type, of any stream or of one. */
  frame(type: number, streamId?: number): Promise<Frame> {
    return until(`a frame of type ${type}`, hangLimitMs, () =>
      this.frames.find((frame) => frame.type === type && (streamId ?? frame.streamId) === frame.streamId),
    );
  }

  /** The code of the GOAWAY that ends the connection. */
  async endedWith(): Promise<string | undefined> {
    await until('the end of the connection', hangLimitMs, () => this.isClosed || undefined);
    const goaway = this.frames.findLast(({ type }) => type === frameType.goaway);
    if (goaway === undefined) return undefined;
    return Object.entries(errorCode).find(([, code]) => code === goaway.payload.readUInt32BE(4))?.[0];
  }

  /** The header fields of a stream so far, with trailers. Call it once for each stream, in order. */
  fieldsOf(streamId: number): Readonly<Record<string, string>> {
    const blocks = this.frames.filter(
      (frame) => frame.type === frameType.headers && frame.streamId === streamId,
    );
    const fields = blocks.flatMap(
      ({ payload }) => this.decoder.decode(payload, 0, payload.length, 65_536) ?? [],
    );
    return Object.fromEntries(fields.map(({ name, value }) => [name, value]));
  }

  /** The trailers of a call that has ended. */
  async statusOf(streamId: number): Promise<Readonly<Record<string, string>>> {
    await until(`the end of stream ${streamId}`, hangLimitMs, () =>
      this.frames.find(({ flags, type, streamId: id }) => type <= 1 && id === streamId && (flags & 1) !== 0),
    );
    return this.fieldsOf(streamId);
  }

  /** The DATA of a stream so far. */
  dataOf(streamId: number): Buffer {
    const data = this.frames.filter(({ type, streamId: id }) => type === frameType.data && id === streamId);
    return Buffer.concat(data.map(({ payload }) => payload));
  }
}

/** A server with the methods `/echo/unary` and `/echo/stream`, which return each message. `/echo/never` does not answer. */
export function echoServer(options: Partial<GrpcServerOptions> = {}): GrpcServer {
  const server = new GrpcServer({ receiveLimitBytes: 1024 * 1024, ...options });
  server.add('/echo/unary', { request: 'single', handle: (message, call) => call.reply(message) });
  server.add('/echo/never', { request: 'single', handle: () => undefined });
  server.add('/echo/stream', {
    request: 'stream',
    open: (call) => ({
      onMessage: (message) => call.send(message),
      onHalfClose: () => call.end({ code: 0 }),
    }),
  });
  return server;
}
