import { expect } from 'chai';
import { once } from 'node:events';
import { connect, createServer, type Server } from 'node:net';
import { text } from 'node:stream/consumers';
import { parseAddress } from '../../src/rpc/address.js';
import { silentLogger } from '../../src/runtime/logger.js';
import { Relay, routeOf } from '../../src/server/relay.js';

describe('the route of a relay', () => {
  function urlsOf(listen: string, target: string, peer: string): string[] {
    const relay = { listen: parseAddress(listen), hasTls: true, target: parseAddress(target) };
    const { listenUrls, targetUrls } = routeOf(relay, parseAddress(peer));
    return [...listenUrls, ...targetUrls];
  }

  it('names the host of its replica in place of addresses that another machine cannot use', () => {
    expect(urlsOf('0.0.0.0:3479', '127.0.0.1:2379', 'db1:3380')).to.deep.equal([
      'https://db1:3479',
      'https://db1:2379',
    ]);
    expect(urlsOf('[::1]:3479', 'etcd:2379', '[fd00::1]:3380')).to.deep.equal([
      'https://[fd00::1]:3479',
      'https://etcd:2379',
    ]);
    expect(urlsOf('127.0.0.2:3479', 'unix:/etcd', '127.0.0.1:3380')).to.deep.equal([
      'https://127.0.0.2:3479',
    ]);
  });
});

describe('a relay', () => {
  const stops: (() => void)[] = [];
  afterEach(() => {
    for (const stop of stops.splice(0)) stop();
  });

  async function listen(server: Server, host: string, port = 0) {
    await once(server.listen(port, host), 'listening');
    stops.push(() => server.close());
    const address = server.address();
    if (typeof address !== 'object' || address === null) throw new Error('no port');
    return address.port;
  }

  /** The target has the port of the relay. */
  async function start(listenHost: string, targetHost: string) {
    const server = createServer({ pauseOnConnect: true });
    const port = await listen(server, listenHost);
    const seen = { port, connections: 0, errors: [] as unknown[] };
    const relay = new Relay(
      { kind: 'tcp', host: targetHost, port },
      { ...silentLogger, warn: (_event, _message, fields) => seen.errors.push(fields?.['error']) },
    );
    relay.setMode('relaying');
    server.on('connection', (socket) => {
      seen.connections += 1;
      // This ends the loop of a relay that does not notice it.
      if (seen.connections > 20) socket.resetAndDestroy();
      else relay.admit(socket, () => expect.fail('served'));
    });
    stops.push(() => relay.close());
    return seen;
  }

  for (const [listenHost, targetHost, clientHost, connections] of [
    ['0.0.0.0', '127.0.0.2', '127.0.0.1', 2],
    ['::', '127.0.0.2', '127.0.0.2', 1],
    ['127.0.0.1', 'localhost', '127.0.0.1', 1],
    // This name resolves to 0.0.0.0.
    ['127.0.0.1', '0', '127.0.0.1', 1],
  ] as const)
    it(`at ${listenHost} ends a connection that ${targetHost} leads back to it`, async () => {
      const seen = await start(listenHost, targetHost);
      const client = connect(seen.port, clientHost).on('error', () => undefined);
      await new Promise((resolve) => client.resume().once('close', resolve));
      expect(seen.connections).to.equal(connections);
      expect(seen.errors).to.include('--relay-to leads back to the relay');
    });

  it('passes a connection on to its own port at another address', async () => {
    const seen = await start('127.0.0.1', '127.0.0.2');
    const etcd = createServer((socket) => socket.end('etcd'));
    await listen(etcd, '127.0.0.2', seen.port);
    expect(await text(connect(seen.port, '127.0.0.1'))).to.equal('etcd');
    expect(seen.errors).to.deep.equal([]);
  });
});
