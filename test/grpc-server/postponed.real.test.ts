import { expect } from 'chai';
import { toEtcdError } from '../../src/api/etcd/errors.js';
import { unary } from '../../src/api/call/method.js';
import type { ServerCall } from '../../src/grpc-server/call.js';
import { frameType, setting } from '../../src/grpc-server/frames.js';
import { queueLimitBytes } from '../../src/grpc-server/send-queue.js';
import type { GrpcServer } from '../../src/grpc-server/server.js';
import type { Server } from '../../src/rpc/server.js';
import { ReadExpired } from '../../src/runtime/table.js';
import { mount } from '../../src/server/services/mount.js';
import { echoServer, frame, FrameClient, preface, settings, uint32, unaryRequest } from './frame-client.js';

const expire = (): never => {
  throw new ReadExpired();
};

/** Calls `/late` on stream 3 while an unread response fills the queue of the connection, and then reads on. */
async function callLate(server: GrpcServer): Promise<FrameClient> {
  server.add('/fill', { request: 'single', handle: (_, call) => call.reply(Buffer.alloc(queueLimitBytes)) });
  const client = new FrameClient(server, [preface, settings(setting.initialWindowSize, 0)]);
  client.send(
    unaryRequest(1, '/fill'),
    unaryRequest(3, '/late'),
    frame(frameType.ping, 0, 0, Buffer.alloc(8)),
  );
  await client.frame(frameType.ping);
  await new Promise(setImmediate);
  client.send(...[0, 3, 1].map((id) => frame(frameType.windowUpdate, 0, id, uint32(2 * queueLimitBytes))));
  return client;
}

function serving(handle: (call: ServerCall) => void): GrpcServer {
  const server = echoServer({ onHandlerError: () => undefined });
  server.add('/late', { request: 'single', handle: (_, call) => handle(call) });
  return server;
}

describe('a call with postponed responses', () => {
  it('ends once, with its first status', async () => {
    const client = await callLate(
      serving((call) => {
        call.whenTaken(() => call.send(Buffer.from('before')));
        call.end({ code: 5 });
        call.whenTaken(() => call.send(Buffer.from('after')));
        call.end({ code: 6 });
      }),
    );
    expect(await client.statusOf(3)).to.include({ 'grpc-status': '5' });
    expect(client.dataOf(3).toString('latin1', 5)).to.equal('before');
  });

  it('sends nothing after a response that cannot be encoded, and notifies its handler', async () => {
    let cancellations = 0;
    const client = await callLate(
      serving((call) => {
        call.onCancel = () => (cancellations += 1);
        call.whenTaken(expire);
        call.whenTaken(() => call.send(Buffer.from('after a gap')));
      }),
    );
    expect(await client.statusOf(3)).to.include({ 'grpc-status': '2' });
    expect(client.dataOf(3)).to.have.lengthOf(0);
    expect(cancellations).to.equal(1);
  });

  for (const windowUpdates of [[], [frame(frameType.windowUpdate, 0, 0, uint32(1))]])
    it(`is not encoded if the client cancels it with the calls before it, and sends ${windowUpdates.length} window updates for each`, async () => {
      let encoded = 0;
      const server = serving((call) =>
        call.whenTaken(() => {
          encoded += 1;
          call.reply(Buffer.alloc(queueLimitBytes));
        }),
      );
      const client = new FrameClient(server, [preface, settings(setting.initialWindowSize, 0)]);
      const cancelled = Array.from({ length: 50 }, (_, index) => 2 * index + 1);
      client.send(
        ...[...cancelled, 101].map((id) => unaryRequest(id, '/late')),
        frame(frameType.ping, 0, 0, Buffer.alloc(8)),
      );
      await client.frame(frameType.ping);
      client.send(
        Buffer.concat(
          cancelled.flatMap((id) => [frame(frameType.rstStream, 0, id, uint32(8)), ...windowUpdates]),
        ),
      );
      await client.frame(frameType.headers, 101);
      expect(encoded).to.equal(2);
    });

  it('reports the error of its API if the values of a unary response are gone', async () => {
    const server = echoServer({ onHandlerError: () => undefined });
    const codec = {
      path: '/late',
      requestDeserialize: () => ({}),
      readKnown: () => ({}),
      responseSerialize: expire,
    };
    const method = unary(codec, { permission: 'none', toError: toEtcdError }, () => ({}));
    mount(server as unknown as Server, [method], { access: undefined });
    const client = await callLate(server);
    expect((await client.statusOf(3))['grpc-message']).to.include('etcdserver');
  });
});
