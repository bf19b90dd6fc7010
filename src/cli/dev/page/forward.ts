import { readFile } from 'node:fs/promises';
import { request as plainRequest, type IncomingMessage } from 'node:http';
import { request as tlsRequest } from 'node:https';
import { json, text } from 'node:stream/consumers';
import { PageError } from '../../../page/site.js';
import type { ClientTls } from '../../../rpc/client-channel.js';

const limitsMs = { read: 2000, write: 10_000 };

/** Passes a call to the page of a replica, and returns its reply. @throws PageError */
export async function forward(
  name: 'read' | 'write',
  body: unknown,
  address: string,
  tls: ClientTls | undefined,
): Promise<unknown> {
  const [ca, cert, key] = await Promise.all(
    [tls?.ca, tls?.cert, tls?.key].map(async (path) => path && readFile(path)),
  );
  const options = {
    method: 'POST',
    headers: { 'synod-page': '1' },
    signal: AbortSignal.timeout(limitsMs[name]),
  };
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const request =
      tls === undefined
        ? plainRequest(`http://${address}/page/${name}`, options, resolve)
        : tlsRequest(`https://${address}/page/${name}`, { ...options, ca, cert, key }, resolve);
    const doubt = name === 'write' ? ' The write may or may not take effect.' : '';
    request.on('error', () => reject(new PageError(503, `${address} does not answer.${doubt}`)));
    request.end(JSON.stringify(body));
  });
  if (response.statusCode !== 200)
    throw new PageError(response.statusCode ?? 502, (await text(response)).trim());
  return json(response);
}
