import { expect } from 'chai';
import { once } from 'node:events';
import { connect } from 'node:net';
import { Clerk } from '../../../src/client/clerk.js';
import type { ServiceBackend } from '../../../src/replica/service-backend.js';
import { formatAddress } from '../../../src/rpc/address.js';
import { Server } from '../../../src/rpc/server.js';
import { serveWebPages } from '../../../src/server/services/web-pages.js';
import { startLocalCluster, type LocalCluster } from '../../support/local-cluster.js';
import { hangLimitMs } from '../../support/run-settings.js';
import { until } from '../../support/until.js';

describe('a page that fails', () => {
  it('ends its connection, and the server continues', async () => {
    const server = new Server();
    const replica = new Proxy({} as ServiceBackend, {
      get: () => {
        throw new Error('no status');
      },
    });
    serveWebPages(
      server,
      replica,
      () => undefined,
      () => Promise.reject(new Error('no metrics')),
    );
    const address = formatAddress(await server.listen({ kind: 'tcp', host: '127.0.0.1', port: 0 }));
    const get = (path: string) => fetch(`http://${address}${path}`);
    const failure = await get('/health').catch((error: unknown) => error);
    expect(failure).to.be.an.instanceOf(TypeError);
    expect((await get('/version')).status).to.equal(200);
    await server.close(0);
  });
});

describe('the pages on the port for clients', () => {
  let cluster: LocalCluster;
  before(async () => {
    cluster = await startLocalCluster(1);
  });
  after(() => cluster.close());

  const get = (path: string) => fetch(`http://${cluster.endpoints[0]}${path}`);

  it('show health and version as etcd does', async () => {
    await until('the replica serves', hangLimitMs, async () => (await get('/health')).ok || undefined);
    expect(await (await get('/health')).json()).to.deep.equal({ health: 'true', reason: '' });
    expect(await (await get('/version')).json()).to.have.keys('etcdserver', 'etcdcluster');
  });

  it('have metrics, beside calls of gRPC', async () => {
    const clerk = new Clerk({ endpoints: cluster.endpoints });
    await clerk.put('a', 'b');
    const response = await get('/metrics?all');
    expect(response.headers.get('content-type')).to.match(/^text\/plain; version=0.0.4/);
    const text = await response.text();
    expect(text).to.match(/^process_resident_memory_bytes \d{7,}$/m);
    expect(text).to.match(/^synod_keys 1$/m);
    expect(await clerk.get('a')).to.equal('b');
    await clerk.close();
  });

  it('are listed in the answer to a request for another one', async () => {
    const response = await get('/other');
    expect([response.status, await response.text()]).to.deep.equal([
      404,
      'Page not found. Available pages: /, /health, /livez, /readyz, /version, /metrics.\n',
    ]);
  });

  it('close a connection that sends no complete request', async () => {
    const [host = '', port] = (cluster.endpoints[0] ?? '').split(':');
    const socket = connect(Number(port), host);
    socket.write('G');
    await once(socket.resume(), 'close');
  });

  it('answer a request in pieces, and refuse what is no request', async () => {
    const [host = '', port] = (cluster.endpoints[0] ?? '').split(':');
    const answerTo = async (...parts: readonly string[]) => {
      const socket = connect(Number(port), host).setEncoding('latin1').setNoDelay();
      const closed = once(socket, 'close');
      let answer = '';
      socket.on('data', (text: string) => (answer += text));
      for (const part of parts) {
        socket.write(part);
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
      socket.end();
      await closed;
      return answer;
    };
    expect(await answerTo('G', 'ET /vers', 'ion HTTP/1.1\r\nhost: x\r\n\r\n')).to.match(
      /^HTTP\/1.1 200 OK\r\n/,
    );
    expect(await answerTo('GARBAGE\r\n\r\n')).to.match(/^HTTP\/1.1 400 Bad Request\r\n/);
    // The default check of HAProxy.
    expect(await answerTo('OPTIONS /version HTTP/1.0\r\n\r\n')).to.match(/^HTTP\/1.1 200 OK\r\n/);
    for (const method of ['PUT', 'DELETE', 'PATCH', 'PROPFIND'])
      expect(await answerTo(`${method} / HTTP/1.1\r\nhost: x\r\n\r\n`)).to.match(/^HTTP\/1.1 405 /);
    expect(await answerTo('PRI * HTTP/3.0\r\n\r\n')).to.include('the client does not speak HTTP/2');
  });
});
