import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import * as fc from 'fast-check';
import { frameFlag, frameType } from '../../src/grpc-server/frames.js';
import { encodeFields, type HeaderField } from '../../src/grpc-server/hpack.js';
import { GrpcServer } from '../../src/grpc-server/server.js';
import { isExhaustive } from '../support/run-settings.js';
import { FieldEncoder } from './field-encoder.js';
import { dataFrames, frame, FrameClient, grpcMessage, requestFields, uint32 } from './frame-client.js';

type Entry = readonly [name: string, value: string];

const timeoutName = 'grpc-timeout';
const body = grpcMessage(Buffer.from('body'));

const similarEntries: readonly Entry[] = [
  ['token', 'a'],
  ['token', 'b'],
  ['other', 'a'],
];
const rareEntries: readonly Entry[] = [
  // Two of these evict all else from the dynamic table, and exceed the limit of a request.
  ['token', 'long'.repeat(510)],
  [timeoutName, '9H'],
  ['content-length', String(body.length)],
  ['content-length', '1'],
  ['grpc-encoding', 'a'],
  ['connection', 'a'],
];

const mostly = <Value>(usual: fc.Arbitrary<Value>, rare: fc.Arbitrary<Value>): fc.Arbitrary<Value> =>
  fc.oneof({ weight: 5, arbitrary: usual }, rare);
const entry = mostly(fc.constantFrom(...similarEntries), fc.constantFrom(...rareEntries));

/** Requests differ in little, so that they are easy to confuse. */
const request = fc.record({
  path: mostly<string>(fc.constant('/test/a'), fc.constantFrom('/test/b', '/test/missing')),
  before: mostly<Entry[]>(fc.constant([]), fc.tuple(entry)),
  timeout: mostly<string | undefined>(
    fc.constantFrom(undefined, '1H', '2H'),
    fc.constantFrom('99999999m', '1x', '1H\n'),
  ),
  after: entry,
  /** See `FieldEncoder`. With 0, fields are sent as indexes, whose meaning changes with the dynamic table. */
  encoding: mostly(fc.constant(0), fc.nat()),
  /** The first fields of a request do not use that table. */
  plainFields: mostly(fc.constant(4), fc.nat(5)),
  repeats: fc.integer({ min: 1, max: 3 }),
});

/** Sends a request, and returns the frames of its response. */
async function responseTo(client: FrameClient, id: number, block: Buffer): Promise<string[]> {
  client.send(frame(frameType.headers, frameFlag.endHeaders, id, block), dataFrames(id, body));
  // The server acknowledges the ping after it has responded.
  client.send(frame(frameType.ping, 0, 0, Buffer.alloc(8)));
  while (!client.isClosed && client.frames.at(-1)?.type !== frameType.ping) await nextTurn();
  expect(client.isClosed, 'the connection is closed').to.equal(false);
  return client.frames
    .splice(0)
    .filter(({ streamId }) => streamId === id)
    .map(({ type, flags, payload }) => `${type} ${flags} ${payload.toString('latin1')}`);
}

describe('the gRPC server, which remembers the headers of earlier requests,', () => {
  let server: GrpcServer;
  before(() => {
    server = new GrpcServer({ receiveLimitBytes: 100, maxHeaderListBytes: 4000 });
    for (const path of ['/test/a', '/test/b']) {
      server.add(path, {
        request: 'single',
        handle: (_, call) => call.reply(Buffer.from(JSON.stringify([path, call.path, call.metadata]))),
      });
    }
  });
  after(() => server.close(0));

  async function firstResponseTo(fields: readonly HeaderField[]): Promise<string[]> {
    const client = new FrameClient(server);
    return responseTo(client, 1, encodeFields(fields)).finally(() => client.socket.end());
  }

  it('responds to each request as if it were the first of its connection', async () => {
    const requests = fc.array(request, { minLength: 1, maxLength: 30, size: 'max' });
    const property = fc.property(requests, async (requests) => {
      const [client, encoder] = [new FrameClient(server), new FieldEncoder()];
      client.send(frame(frameType.windowUpdate, 0, 0, uint32(2 ** 30)));
      let id = -1;
      for (const { path, before, timeout, after, encoding, plainFields, repeats } of requests) {
        const timeouts: Entry[] = timeout === undefined ? [] : [[timeoutName, timeout]];
        const fields = requestFields(path, ...before, ...timeouts, after);
        const expected = await firstResponseTo(fields);
        expect(expected).to.not.deep.equal([]);
        for (let repeat = 0; repeat < repeats; repeat += 1) {
          const block = Buffer.concat(
            fields.map((field, index) =>
              index < plainFields ? encodeFields([field]) : encoder.encode(field, encoding),
            ),
          );
          expect(await responseTo(client, (id += 2), block)).to.deep.equal(expected);
        }
      }
      client.socket.end();
    });
    await fc.assert(property, { numRuns: isExhaustive ? 500 : 100 });
  });
});
