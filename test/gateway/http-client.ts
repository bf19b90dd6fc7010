import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { connect } from 'node:http2';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';

export const base64 = (plain: string) => Buffer.from(plain).toString('base64');

type Body = object | string;
type Fields = Record<string, string>;
export type Json = Record<string, unknown>;

/** A client of the JSON gateway. */
export function httpClient(address: string, protocol = 'HTTP/1.1') {
  /** Sends a request, and resolves at the head of the response. */
  async function open(
    path: string,
    body: Body,
    headers: Fields = {},
    method = 'POST',
  ): Promise<{ status: number; response: Readable }> {
    const sent = typeof body === 'string' ? body : JSON.stringify(body);
    if (protocol === 'HTTP/1.1') {
      const call = request(`http://${address}${path}`, { method, headers }).end(sent);
      const [response] = (await once(call, 'response')) as [IncomingMessage];
      // A server may respond and close before it has read the request.
      call.on('error', () => undefined);
      return { status: response.statusCode!, response };
    }
    const session = connect(`http://${address}`);
    const response = session.request({ ':method': method, ':path': path, ...headers }).end(sent);
    response.once('close', () => session.destroy());
    const [head] = (await once(response, 'response')) as [{ ':status': number }];
    return { status: head[':status'], response };
  }

  return {
    open,
    async call(...sent: Parameters<typeof open>) {
      const { status, response } = await open(...sent);
      return { status, body: JSON.parse(await text(response)) as Json };
    },
    async stream(...sent: Parameters<typeof open>) {
      const { status, response } = await open(...sent);
      const reader = createInterface(response);
      const lines = reader.on('error', () => undefined)[Symbol.asyncIterator]();
      return {
        status,
        /** Resolves with undefined at the end. */
        async next() {
          const line = await lines.next();
          return line.done ? undefined : (JSON.parse(line.value) as Json);
        },
        close: () => response.destroy(),
      };
    },
  };
}

export type HttpClient = ReturnType<typeof httpClient>;
