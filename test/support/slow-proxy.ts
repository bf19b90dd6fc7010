import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import type { Address } from '../../src/rpc/address.js';

const anyPort = { kind: 'tcp', host: '127.0.0.1', port: 0 } as const;

function forward(from: Socket, to: Socket, delayMs: number): void {
  from.on('data', (chunk) => setTimeout(() => to.write(chunk), delayMs));
  from.on('error', () => undefined);
  from.on('close', () => to.destroy());
}

/** Accepts connections at once, and delays the responses of its target. */
export async function startSlowProxy(target: Address, roundTripMs: number) {
  const proxy = createServer((client) => {
    const server = connect(target);
    forward(client, server, 0);
    // As on a real link, even the greeting of the server takes a whole round trip.
    forward(server, client, roundTripMs);
  }).listen(anyPort);
  await once(proxy, 'listening');
  return { proxy, address: { ...anyPort, port: (proxy.address() as AddressInfo).port } };
}
