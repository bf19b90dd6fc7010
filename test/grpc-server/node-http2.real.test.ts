// Synod's server and its direct client share their HTTP/2 code, so a mistake in it could cancel out between them. Here each of them
// exchanges random calls with node:http2, which also enforces the windows of streams.

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import * as http2 from 'node:http2';
import { connect, createServer, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { expect } from 'chai';
import * as fc from 'fast-check';
import type { MetadataEntry, ServerCall } from '../../src/grpc-server/call.js';
import { FrameReader } from '../../src/grpc-server/frame-reader.js';
import { defaultWindowBytes, frameType, maxPayloadBytes } from '../../src/grpc-server/frames.js';
import { smallMessageBytes } from '../../src/grpc-server/message-stream.js';
import { GrpcServer } from '../../src/grpc-server/server.js';
import { DirectChannel } from '../../src/rpc/direct/channel.js';
import { hangLimitMs, isExhaustive } from '../support/run-settings.js';
import { grpcMessage } from './frame-client.js';

const mebibyte = 2 ** 20;
const receiveLimitBytes = 2 * mebibyte;
const noise = createHash('shake256', { outputLength: receiveLimitBytes }).update('noise').digest();
const abortedCode = 10;

/** A message, by its place in `noise`, so that a counterexample is short. */
type Message = readonly [offset: number, length: number];

interface Call {
  /** How Synod's server handles the call. The first two take one message and return one. */
  readonly style: 'unary' | 'in parts' | 'stream' | 'pausing stream';
  readonly requests: readonly Message[];
  readonly responses: readonly Message[];
  /** The message of the error with which a stream ends. */
  readonly error: string | undefined;
  readonly trailers: readonly MetadataEntry[];
}

interface Plan {
  /** The calls of each round run at the same time, and all rounds use one connection. */
  readonly rounds: readonly (readonly Call[])[];
  /** The sizes of the chunks in which Synod receives bytes, in rotation. */
  readonly chunkBytes: readonly number[];
  readonly options: http2.SessionOptions;
}

const around = (bytes: number): fc.Arbitrary<number> => fc.integer({ min: bytes - 10, max: bytes + 2 });
const message: fc.Arbitrary<Message> = fc.tuple(
  fc.nat(1000),
  fc.oneof(
    { weight: 6, arbitrary: fc.nat(2) },
    { weight: 12, arbitrary: fc.nat(600) },
    { weight: 20, arbitrary: around(smallMessageBytes) },
    { weight: 6, arbitrary: around(maxPayloadBytes) },
    { weight: 3, arbitrary: around(defaultWindowBytes) },
    // The window of a stream towards the server.
    { weight: 1, arbitrary: around(mebibyte) },
  ),
);

/** Calls share these arrays, because the server encodes each only once. */
const trailers = fc.constantFrom<readonly MetadataEntry[]>(
  [],
  [['note', ' outer spaces ']],
  ...[1, 127, smallMessageBytes, maxPayloadBytes].map((bytes): MetadataEntry[] => [
    ['note', 'n'.repeat(bytes)],
  ]),
);
const unaryCall: fc.Arbitrary<Call> = fc.record({
  style: fc.constantFrom('unary', 'unary', 'in parts'),
  requests: fc.tuple(message),
  responses: fc.tuple(message),
  error: fc.constant(undefined),
  trailers,
});
const streamCall: fc.Arbitrary<Call> = fc.record({
  style: fc.constantFrom('stream', 'pausing stream'),
  requests: fc.array(message, { minLength: 1 }),
  responses: fc.array(message),
  error: fc.oneof(
    fc.constant(undefined),
    fc.string({ unit: fc.constantFrom(' ', '%', '2', 'a') }),
    fc.string({ unit: 'binary' }),
  ),
  trailers,
});
const plans: fc.Arbitrary<Plan> = fc.record({
  rounds: fc.array(fc.array(fc.oneof(unaryCall, streamCall), { minLength: 1 }), {
    minLength: 1,
    maxLength: 3,
  }),
  chunkBytes: fc
    .tuple(fc.array(fc.integer({ min: 1, max: 30 })), fc.integer({ min: 2000, max: 70_000 }))
    .map((sizes) => sizes.flat()),
  options: fc.record({
    paddingStrategy: fc.constantFrom(
      http2.constants.PADDING_STRATEGY_NONE,
      // The same as PADDING_STRATEGY_ALIGNED, which the declarations lack.
      http2.constants.PADDING_STRATEGY_CALLBACK,
    ),
    settings: fc.record({
      headerTableSize: fc.constantFrom(4096, 100, 0),
      initialWindowSize: fc.constantFrom(defaultWindowBytes, smallMessageBytes, 4 * mebibyte),
    }),
  }),
});

const bytesOf = ([offset, length]: Message): Buffer => noise.subarray(offset, offset + length);
const framed = (messages: readonly Message[]): Buffer[] => messages.map((each) => grpcMessage(bytesOf(each)));

function expectBytes(what: string, chunks: readonly Buffer[], messages: readonly Message[]): void {
  const [actual, expected] = [Buffer.concat(chunks), Buffer.concat(framed(messages))];
  expect(actual.length, `bytes of the ${what}`).to.equal(expected.length);
  expect(actual.equals(expected), `the ${what} are intact`).to.equal(true);
}

type Role = 'client' | 'server';

/** Synod's end of a connection. It checks the window of the connection, which node:http2 extends too early to notice an excess. */
function inChunks(socket: Socket, role: Role, sizes: readonly number[]): Duplex {
  let windowBytes = defaultWindowBytes;
  const sent = new FrameReader((type, _flags, _id, _bytes, start, end) => {
    if (type === frameType.data && (windowBytes -= end - start) < 0)
      stream.destroy(new Error('DATA exceeds the window of the connection'));
  }, role);
  const received = new FrameReader(
    (type, _flags, id, bytes, start) => {
      if (type === frameType.windowUpdate && id === 0) windowBytes += bytes.readUInt32BE(start);
    },
    role === 'client' ? 'server' : 'client',
  );
  const stream = new Duplex({
    readableObjectMode: true,
    read: () => undefined,
    write: (chunk: Buffer, _, done) => {
      socket.write(chunk, done);
      sent.push(chunk);
    },
  });
  let count = 0;
  socket.on('data', (bytes: Buffer) => {
    received.push(bytes);
    for (let start = 0; start < bytes.length; count += 1)
      stream.push(bytes.subarray(start, (start += sizes[count % sizes.length] ?? 1)));
  });
  socket.on('error', (error) => stream.destroy(error)).on('close', () => stream.destroy());
  return stream.on('close', () => socket.destroy());
}

/** Runs random plans, each with the two ends of a new TCP connection. */
async function forPlans(
  role: Role,
  run: (plan: Plan, ofSynod: Duplex, ofNode: Socket) => Promise<void>,
): Promise<void> {
  const listener = createServer({ noDelay: true }).listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const address = listener.address();
  const port = typeof address === 'object' && address !== null ? address.port : expect.fail();
  let near: Socket | undefined;
  const property = fc.property(plans, async (plan) => {
    near = connect({ port, host: '127.0.0.1', noDelay: true });
    const far = await new Promise<Socket>((resolve) => listener.once('connection', resolve));
    await run(plan, inChunks(near, role, plan.chunkBytes), far);
  });
  // Shrinking a plan that hangs would take hours.
  const settings = { numRuns: isExhaustive ? 100 : 20, timeout: hangLimitMs, endOnFailure: true };
  await fc
    .assert(property, { ...settings, plugins: [fc.afterEach(() => void near?.destroy())] })
    .finally(() => listener.close());
}

function respond(to: ServerCall, { style, responses, error, trailers }: Call): void {
  for (const bytes of responses.map(bytesOf)) {
    const parts = [bytes.subarray(0, 100), bytes.subarray(100)].filter(({ length }) => length > 0);
    if (style === 'unary') to.reply(bytes, trailers);
    else if (style === 'in parts') to.reply({ length: bytes.length, parts }, trailers);
    else to.whenTaken(() => to.send(bytes));
  }
  if (style.endsWith('stream'))
    to.end({ code: error === undefined ? 0 : abortedCode, message: error ?? '', metadata: trailers });
}

/** Returns the list to which the requests are added. They are not copied, because they must stay valid. */
function serve(server: GrpcServer, path: string, call: Call): Buffer[] {
  const requests: Buffer[] = [];
  const receive = (request: Buffer, { flow }: ServerCall): void => {
    requests.push(request);
    if (call.style !== 'pausing stream') return;
    flow.pause();
    setImmediate(() => flow.resume());
  };
  if (call.style.endsWith('stream')) {
    server.add(path, {
      request: 'stream',
      open: (to) => ({ onMessage: (request) => receive(request, to), onHalfClose: () => respond(to, call) }),
    });
  } else {
    server.add(path, {
      request: 'single',
      handle: (request, to) => {
        receive(request, to);
        respond(to, call);
      },
    });
  }
  return requests;
}

async function callSynod(
  session: http2.ClientHttp2Session,
  server: GrpcServer,
  path: string,
  call: Call,
): Promise<void> {
  const requests = serve(server, path, call);
  const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
  const chunks: Buffer[] = [];
  const fields: Record<string, string> = {};
  for (const event of ['response', 'trailers'])
    stream.on(event, (more: object) => Object.assign(fields, more));
  stream.on('data', (chunk: Buffer) => chunks.push(chunk));
  for (const request of framed(call.requests)) stream.write(request);
  await once(stream.end(), 'close');

  expectBytes(
    'requests',
    requests.map((each) => grpcMessage(each)),
    call.requests,
  );
  expectBytes('responses', chunks, call.responses);
  expect(Number(fields['grpc-status'])).to.equal(call.error === undefined ? 0 : abortedCode);
  expect(decodeURIComponent(fields['grpc-message'] ?? '')).to.equal(call.error ?? '');
  expect(fields['note']).to.equal(call.trailers[0]?.[1].toString().trim());
}

async function callNode(
  channel: DirectChannel,
  server: http2.Http2Server,
  path: string,
  call: Call,
): Promise<void> {
  const chunks: Buffer[] = [];
  // The direct client never ends its side of a stream.
  let missingBytes = Buffer.concat(framed(call.requests)).length;
  server.on('stream', (stream: http2.ServerHttp2Stream, headers: http2.IncomingHttpHeaders) => {
    if (headers[':path'] !== path) return;
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    for (const response of framed(call.responses)) stream.write(response);
    // The client reports an error too.
    stream.on('error', () => undefined);
    stream.on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      if ((missingBytes -= chunk.length) <= 0) stream.end();
    });
    stream.on('wantTrailers', () =>
      stream.sendTrailers({
        'grpc-status': call.error === undefined ? 0 : abortedCode,
        'grpc-message': encodeURIComponent(call.error ?? ''),
        // Twice the note needs a CONTINUATION frame even with Huffman codes.
        note: String(call.trailers[0]?.[1]).trim().repeat(2),
      }),
    );
  });
  const responses: Buffer[] = [];
  const sent: number[] = [];
  const error = await new Promise<Error | undefined>((onEnd) => {
    const stream = channel.open(path, { onMessage: (response) => responses.push(response), onEnd });
    for (const [index, request] of call.requests.entries())
      stream.write(bytesOf(request), () => sent.push(index));
  });

  expect(error?.message).to.equal(call.error);
  expectBytes('requests', chunks, call.requests);
  expectBytes(
    'responses',
    responses.map((each) => grpcMessage(each)),
    call.responses,
  );
  expect(sent, 'requests reported as sent').to.deep.equal([...call.requests.keys()]);
}

describe('random calls arrive intact', () => {
  it('between a client of node:http2 and the gRPC server', () =>
    forPlans('server', async ({ rounds, options }, ofSynod, ofNode) => {
      const server = new GrpcServer({ receiveLimitBytes });
      server.accept(ofSynod);
      const session = http2.connect('http://127.0.0.1', {
        ...options,
        maxSessionMemory: 1000,
        createConnection: () => ofNode,
      });
      // The streams report an error too.
      session.on('error', () => undefined);
      try {
        for (const [round, calls] of rounds.entries())
          await Promise.all(
            calls.map((call, index) => callSynod(session, server, `/${round}/${index}`, call)),
          );
      } finally {
        await server.close(0);
      }
    }));

  it('between the direct client and a server of node:http2', () =>
    forPlans('client', async ({ rounds, options }, ofSynod, ofNode) => {
      const server = http2.createServer({ ...options, maxSessionMemory: 1000 }).setMaxListeners(0);
      server.emit('connection', ofNode);
      const channel = new DirectChannel(() => Promise.resolve(ofSynod), {
        scheme: 'http',
        authority: 'peer',
        receiveLimitBytes,
      });
      for (const [round, calls] of rounds.entries())
        await Promise.all(calls.map((call, index) => callNode(channel, server, `/${round}/${index}`, call)));
      channel.close();
    }));
});
