import { expect } from 'chai';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { connect, type ClientHttp2Session, type IncomingHttpHeaders } from 'node:http2';
import { request as requestHttp1 } from 'node:https';
import { text } from 'node:stream/consumers';
import type { ServiceBackend } from '../../../src/replica/service-backend.js';
import { formatAddress } from '../../../src/rpc/address.js';
import { Server } from '../../../src/rpc/server.js';
import { silentLogger } from '../../../src/runtime/logger.js';
import { serveWebPages } from '../../../src/server/services/web-pages.js';
import { clientListenerTls } from '../../../src/server/tls.js';
import { forClient, forLoopback, TestAuthority } from '../../support/certificates.js';

type Answer = readonly [status: number, body: string];
type Keys = Readonly<Partial<Record<'ca' | 'cert' | 'key', Buffer>>>;

async function answerOn(session: ClientHttp2Session, path: string, method = 'GET'): Promise<Answer> {
  const stream = session.request({ ':path': path, ':method': method }).end();
  const [headers] = (await once(stream, 'response')) as [IncomingHttpHeaders];
  return [Number(headers[':status']), await text(stream)];
}

describe('the pages for probes and scrapers, with TLS', () => {
  const authority = new TestAuthority();
  const { identity } = authority.issue('probe', forClient);
  const anonymous: Keys = { ca: readFileSync(authority.ca) };
  const known: Keys = { ...anonymous, cert: readFileSync(identity.cert), key: readFileSync(identity.key) };
  const server = new Server();
  const replica = {
    serving: true,
    view: () => ({ administration: { isImporting: false } }),
    status: () => ({ trouble: 'no majority' }),
  };
  // Larger than the windows of flow control.
  const metrics = 'synod_keys 1\n'.repeat(10_000);
  let renderings = 0;
  let render: () => Promise<string>;
  let origin: string;

  before(async () => {
    serveWebPages(
      server,
      replica as unknown as ServiceBackend,
      (_request, response) => response.end('live'),
      async () => {
        renderings += 1;
        return { type: 'text/plain', text: await render() };
      },
    );
    const files = { ...authority.issue('server', forLoopback).identity, ca: authority.ca };
    const tls = clientListenerTls(files, silentLogger);
    origin = `https://${formatAddress(await server.listen({ kind: 'tcp', host: '127.0.0.1', port: 0 }, tls))}`;
  });
  beforeEach(() => {
    replica.serving = true;
    renderings = 0;
    render = () => Promise.resolve(metrics);
  });
  after(async () => {
    await server.close(0);
    await authority.remove();
  });

  async function withSession<Result>(
    use: (session: ClientHttp2Session) => Promise<Result>,
    keys = known,
  ): Promise<Result> {
    const session = connect(origin, keys);
    try {
      return await use(session);
    } finally {
      session.destroy();
    }
  }

  const protocols = {
    'HTTP/1.1': async (path: string, method = 'GET', keys = known): Promise<Answer> => {
      const request = requestHttp1(origin + path, { ...keys, method, agent: false }).end();
      const [response] = (await once(request, 'response')) as [IncomingMessage];
      return [response.statusCode ?? 0, await text(response)];
    },
    'HTTP/2': (path: string, method = 'GET', keys = known): Promise<Answer> =>
      withSession((session) => answerOn(session, path, method), keys),
  };
  const healthy: Answer = [200, '{"health":"true","reason":""}\n'];
  const unhealthy: Answer = [503, '{"health":"false","reason":"no majority"}\n'];

  for (const [protocol, get] of Object.entries(protocols)) {
    describe(`over ${protocol}`, () => {
      it('report a replica that serves', async () => {
        expect(await get('/health')).to.deep.equal(healthy);
        expect(await get('/livez')).to.deep.equal([200, 'ok\n']);
        expect(await get('/readyz')).to.deep.equal([200, 'ok\n']);
        expect(await get('/readyz?verbose')).to.deep.equal([200, '[+]linearizable_read ok\nok\n']);
        expect(await get('/metrics')).to.deep.equal([200, metrics]);
        expect((await get('/other'))[0]).to.equal(404);
      });

      it('report a replica without a majority as alive, but not as ready', async () => {
        replica.serving = false;
        expect(await get('/health')).to.deep.equal(unhealthy);
        expect(await get('/health?serializable=false')).to.deep.equal(unhealthy);
        expect(await get('/health?exclude=NOSPACE&serializable=true')).to.deep.equal(healthy);
        expect(await get('/livez')).to.deep.equal([200, 'ok\n']);
        expect(await get('/readyz')).to.deep.equal([503, '[-]linearizable_read failed: no majority\n']);
        expect(await get('/readyz?exclude=linearizable_read')).to.deep.equal([200, 'ok\n']);
      });

      it('have the same status for HEAD and OPTIONS', async () => {
        expect(await get('/health', 'HEAD')).to.deep.equal([200, '']);
        expect(await get('/health', 'OPTIONS')).to.deep.equal(healthy);
        replica.serving = false;
        expect(await get('/health', 'HEAD')).to.deep.equal([503, '']);
        expect(await get('/health', 'OPTIONS')).to.deep.equal(unhealthy);
      });

      it('refuse a client without a certificate with status 403 and the reason', async () => {
        const reason = 'TLS: no certificate was presented, and one is required\n';
        expect(await get('/metrics', 'GET', anonymous)).to.deep.equal([403, reason]);
        expect(await get('/health', 'HEAD', anonymous)).to.deep.equal([403, '']);
        expect(renderings).to.equal(0);
      });
    });
  }

  it('follow the replica when a client of HTTP/2 repeats its request', () =>
    withSession(async (session) => {
      for (const serving of [true, true, true, false, true]) {
        replica.serving = serving;
        expect(await answerOn(session, '/health')).to.deep.equal(serving ? healthy : unhealthy);
      }
    }));

  it('render the metrics once for concurrent requests, of which one is cancelled', () =>
    withSession(async (session) => {
      let finish: (text: string) => void = () => undefined;
      render = () => new Promise((resolve) => (finish = resolve));
      const cancelled = session.request({ ':path': '/metrics' }).on('error', () => undefined);
      const answers = Promise.all([1, 2, 3].map(() => answerOn(session, '/metrics')));
      // Each response shows that the server has read all frames before its request.
      await answerOn(session, '/livez');
      cancelled.destroy(new Error('cancelled'));
      await answerOn(session, '/livez');
      expect(renderings).to.equal(1);
      finish('a 1\n');
      expect(await answers).to.deep.equal(Array.from({ length: 3 }, () => [200, 'a 1\n']));
    }));

  it('reset only the stream of a page that fails, or that needs HTTP/1.1', () =>
    withSession(async (session) => {
      render = () => Promise.reject(new Error('no metrics'));
      expect(await answerOn(session, '/metrics').catch(String)).to.include('NGHTTP2_INTERNAL_ERROR');
      expect(await answerOn(session, '/').catch(String)).to.include('NGHTTP2_HTTP_1_1_REQUIRED');
      expect(await answerOn(session, '/health')).to.deep.equal(healthy);
    }));
});
