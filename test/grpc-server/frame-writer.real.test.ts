import { expect } from 'chai';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { FrameWriter } from '../../src/grpc-server/frame-writer.js';

describe('the buffer of a frame writer', () => {
  it('is used again once the kernel has its bytes, and never before', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
    const [socket] = (await once(server, 'connection')) as [Socket];
    server.close();
    const writer = new FrameWriter(socket, () => undefined);
    // The client cannot read during this turn, so the kernel takes only the first parts.
    const parts = Array.from({ length: 8000 }, (_, index) => Buffer.alloc(3000, `${index} `));
    const buffers = parts.map((part) => {
      const offset = writer.reserve(part.length);
      writer.buffer.set(part, offset);
      writer.flush();
      return writer.buffer;
    });
    const { isCongested } = writer;
    socket.end();
    expect((await buffer(client)).equals(Buffer.concat(parts))).to.equal(true);
    expect(isCongested).to.equal(true);
    expect(new Set(buffers.slice(0, 4)).size).to.equal(1);
  });
});
