/**
 * A relay passes TLS through, so no gRPC call can distinguish it from etcd. It therefore responds to one plain request, which it also passes on.
 * etcd rejects that request, and closes the connection.
 */

import { connect, type Socket } from 'node:net';
import type { Address } from './address.js';

const request = Buffer.from('GET /synod-relay HTTP/1.0\r\n\r\n');
const response = 'HTTP/1.0 200 Relay of Synod\r\n\r\n';
const responseLimitBytes = 4096;

/** The socket must already have its reader, because this starts the flow of its data. */
export function answerProbe(socket: Socket): void {
  socket.once('data', (first: Buffer) => {
    if (first.equals(request) && socket.writable) socket.write(response);
  });
}

/** Returns false also if the address does not respond within the limit, or if the signal aborts. */
export function isRelay(address: Address, limitMs: number, signal: AbortSignal): Promise<boolean> {
  const socket = connect({ ...address, signal });
  const timer = setTimeout(() => socket.destroy(), limitMs);
  let received = '';
  socket.setEncoding('latin1').on('data', (text: string) => {
    received += text;
    if (received.includes(response) || received.length > responseLimitBytes) socket.destroy();
  });
  socket.on('error', () => socket.destroy()).write(request);
  return new Promise((resolve) => {
    socket.once('close', () => {
      clearTimeout(timer);
      resolve(received.includes(response));
    });
  });
}
