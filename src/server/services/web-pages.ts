import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { apiVersion } from '../../api/etcd/maintenance.js';
import type { ServiceBackend } from '../../replica/service-backend.js';
import type { Server } from '../../rpc/server.js';

interface Page {
  readonly status?: number;
  readonly type: string;
  readonly text: string;
}

const json = (value: object, status = 200): Page => ({
  status,
  type: 'application/json',
  text: `${JSON.stringify(value)}\n`,
});

/** Serves the live page, and `/health`, `/version` and `/metrics`, as etcd does, on the port for clients. */
export function serveWebPages(
  server: Server,
  replica: ServiceBackend,
  livePage: RequestListener,
  metricsPage: () => Promise<Page>,
): void {
  const pages = new Map<string, () => Page | Promise<Page>>([
    ['/health', () => healthOf(replica)],
    ['/version', () => json({ etcdserver: apiVersion, etcdcluster: apiVersion })],
    ['/metrics', metricsPage],
  ]);
  const notFound: Page = {
    status: 404,
    type: 'text/plain',
    text: `Page not found. Available pages: /, ${[...pages.keys()].join(', ')}.\n`,
  };
  const answer = async ({ url = '/' }: IncomingMessage, response: ServerResponse) => {
    const { status = 200, type, text } = (await pages.get(url.split('?')[0] ?? '')?.()) ?? notFound;
    response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(text) }).end(text);
  };
  server.serveHttp((request, response) => {
    if (/^\/($|\?|page\/)/.test(request.url ?? '')) livePage(request, response);
    else answer(request, response).catch(() => response.destroy());
  });
}

const healthOf = (replica: ServiceBackend): Page =>
  replica.serving
    ? json({ health: 'true', reason: '' })
    : json({ health: 'false', reason: replica.status().trouble }, 503);
