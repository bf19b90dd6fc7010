import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { secureSocket, type ConnectionTls } from '../tls/connect.js';
import type { Address } from './address.js';

/** A server, and how its gRPC channel is secured. */
export interface PageSource {
  readonly address: Address;
  readonly tls: ConnectionTls | undefined;
}

interface PageLimits {
  readonly bytes: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Returns the body of a page in ASCII, with any status. @throws Error */
export async function getPage(
  { address, tls }: PageSource,
  path: string,
  limits: PageLimits,
): Promise<string> {
  const host = address.kind === 'tcp' ? address.host : 'localhost';
  const socket = connect({ ...address, signal: limits.signal });
  const timer = setTimeout(() => socket.destroy(new Error('no response in time')), limits.timeoutMs);
  try {
    await once(socket, 'connect');
    const connection = tls === undefined ? socket : await secureSocket(socket, host, tls, 'http/1.1');
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get({ host, path, createConnection: () => connection }, resolve).on('error', reject);
    });
    let text = '';
    for await (const chunk of response) {
      text += String(chunk);
      if (text.length > limits.bytes) throw new RangeError(`${path} is too long`);
    }
    return text;
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
}
