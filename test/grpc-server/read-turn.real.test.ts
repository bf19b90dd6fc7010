import { expect } from 'chai';
import { hangLimitMs } from '../support/run-settings.js';
import { until } from '../support/until.js';
import { echoServer, FrameClient, unaryRequest } from './frame-client.js';

describe('a chunk with many calls', () => {
  it('is read in several turns of the event loop, and in order', async () => {
    const server = echoServer();
    const received: number[] = [];
    let countOfFirstTurn = Infinity;
    server.add('/t/Slow', {
      request: 'single',
      handle: (message, call) => {
        if (received.push(message.length) === 1) {
          setImmediate(() => (countOfFirstTurn = received.length));
          // This uses up the turn.
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
        }
        call.reply(Buffer.alloc(0));
      },
    });
    const lengths = Array.from({ length: 200 }, (_, index) => index);
    const requests = lengths.map((length) => unaryRequest(2 * length + 1, '/t/Slow', Buffer.alloc(length)));
    new FrameClient(server).send(Buffer.concat(requests));
    await until('the last call', hangLimitMs, () => received[lengths.length - 1]);
    await server.close(0);
    expect(countOfFirstTurn).to.be.at.most(32);
    expect(received).to.deep.equal(lengths);
  });
});
