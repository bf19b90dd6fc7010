import { createServer, type RequestListener, type ServerResponse } from 'node:http';
import { isPathOf, type HttpApi } from '../grpc-server/http-exchange.js';
import type { AcceptHttp1 } from '../grpc-server/http1.js';
import { textPage, type Page, type PageAt } from '../grpc-server/plain-response.js';
import { serveExchange } from './http1-exchange.js';

/** Connections on which nothing is sent for this time are closed. */
const idleMs = 5000;

const methods = ['GET', 'HEAD', 'OPTIONS', 'POST'];

function send(response: ServerResponse, { status = 200, type, text }: Page): void {
  response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(text) }).end(text);
}

/** Serves connections of HTTP/1.1. @param answer gets the requests for which `pageAt` has no page */
export function http1Server(answer: RequestListener, pageAt: PageAt, api?: HttpApi): AcceptHttp1 {
  const server = createServer((request, response) => {
    if (api !== undefined && isPathOf(api, request.url ?? '')) {
      serveExchange(api, request, response);
      return;
    }
    if (!methods.includes(request.method ?? '')) {
      send(response.setHeader('allow', methods.join(', ')), textPage(405, 'Method not allowed.'));
      return;
    }
    const page = pageAt(request.url ?? '/', {
      authorization: request.headers.authorization,
      connection: request.socket,
    });
    if (page === undefined) answer(request, response);
    else page.then((loaded) => send(response, loaded)).catch(() => response.destroy());
  });
  // The other limits of the module `http` apply only to servers that listen themselves.
  server.setTimeout(idleMs);
  return (socket, received) => {
    socket.unshift(received);
    server.emit('connection', socket);
  };
}
