import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { pipeline, Transform } from 'node:stream';
import { Bandwidth } from '../../../src/sim/network/bandwidth.js';

/** Data may leave this much ahead of its time, so that late timers do not lower the rate. */
const burstMs = 10;

function forward(from: Socket, to: Socket, bandwidth: Bandwidth): void {
  const throttle = new Transform({
    transform(chunk: Buffer, _encoding, done) {
      const waitMs = bandwidth.transmit(chunk, performance.now()) - burstMs;
      if (waitMs > 0) setTimeout(done, waitMs, null, chunk);
      else done(null, chunk);
    },
  });
  pipeline(from.setNoDelay(), throttle, to, () => from.destroy());
}

/** A proxy on the loopback interface, whose connections share one rate in each direction. */
export async function slowLink(port: number, targetPort: number, bytesPerSecond: number): Promise<Server> {
  const inbound = new Bandwidth(bytesPerSecond);
  const outbound = new Bandwidth(bytesPerSecond);
  const server = createServer((near) => {
    const far = connect(targetPort, '127.0.0.1');
    forward(near, far, inbound);
    forward(far, near, outbound);
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return server;
}
